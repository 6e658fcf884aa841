# With this component, `namePrefix` and `nameSuffix` also rename the references between orders.
# See docs/how-to/deployment-tools.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations:
  - name-references.yaml
# Kustomize resolves a reference only to objects that it has renamed or patched, so this patch touches every order
# without changing it. Otherwise, a base that is built together with a renamed copy would refer to that copy.
patches:
  - target: {group: c5c3.io, version: v1alpha1}
    patch: '[{"op": "test", "path": "/apiVersion", "value": "c5c3.io/v1alpha1"}]'
