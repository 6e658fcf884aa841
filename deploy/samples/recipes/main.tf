# Orders a user, waits until it is Ready, and reads its password. See docs/how-to/deployment-tools.md.
variable "password_generation" { default = 1 }

resource "kubernetes_manifest" "user" {
  manifest = {
    apiVersion = "c5c3.io/v1alpha1"
    kind       = "KeystoneUser"
    metadata   = { name = "forge", namespace = "team-ext" }
    spec = {
      controlPlaneRef    = { name = "cp-ext", namespace = "openstack-ext" }
      passwordGeneration = var.password_generation
      # A scheduled rotation would revoke the password in Terraform's state.
      rotation = { interval = "0s" }
    }
  }
}

resource "terraform_data" "ready" {
  # Wait again whenever the order is edited or recreated.
  triggers_replace = [
    kubernetes_manifest.user.object.spec,
    kubernetes_manifest.user.object.metadata.uid,
  ]
  provisioner "local-exec" {
    command = "c5c3-orders wait ksuser/forge -n team-ext"
  }
}

data "kubernetes_secret_v1" "user" {
  metadata {
    name      = "forge-credentials"
    namespace = "team-ext"
  }
  depends_on = [terraform_data.ready]
}

output "clouds_yaml" {
  value     = data.kubernetes_secret_v1.user.data["clouds.yaml"]
  sensitive = true
}
