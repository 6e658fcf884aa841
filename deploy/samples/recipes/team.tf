# Adds a project, a role and an application credential to main.tf. See docs/how-to/deployment-tools.md.
locals {
  plane = { controlPlaneRef = { name = "cp-ext", namespace = "openstack-ext" } }
  refs  = merge(local.plane, { userRef = { name = "forge" }, projectRef = { name = "forge" } })
}

resource "kubernetes_manifest" "project" {
  manifest = {
    apiVersion = "c5c3.io/v1alpha1"
    kind       = "KeystoneProject"
    metadata   = { name = "forge", namespace = "team-ext" }
    spec       = merge(local.plane, { deletionPolicy = "Retain" })
  }
}

resource "kubernetes_manifest" "role" {
  manifest = {
    apiVersion = "c5c3.io/v1alpha1"
    kind       = "KeystoneRoleAssignment"
    metadata   = { name = "forge-member", namespace = "team-ext" }
    spec       = merge(local.refs, { role = "member" })
  }
  depends_on = [kubernetes_manifest.user, kubernetes_manifest.project]
}

resource "kubernetes_manifest" "credential" {
  manifest = {
    apiVersion = "c5c3.io/v1alpha1"
    kind       = "KeystoneApplicationCredential"
    metadata   = { name = "forge-app", namespace = "team-ext" }
    spec       = local.refs
  }
  depends_on = [kubernetes_manifest.role]
}
