# A group of three. docs/install.md says how to make its Secret, and how to found it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: portolan
resources:
  - portolan.yaml
images:
  # Where you have pushed the image of the Containerfile.
  - name: portolan
    newName: registry.example/portolan
    newTag: 0.1.0
# A change to one of these files restarts the members, one after another.
configMapGenerator:
  - name: portolan
    files:
      - portolan.toml
      - start.sh
