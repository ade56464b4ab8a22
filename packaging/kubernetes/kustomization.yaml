# Create the Secret first; see packaging/kubernetes/README.md#create-the-secret.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodes.yaml
  - replicas.yaml
images:
  # Set newName and newTag to the image that you have pushed.
  - name: kvnode
    newName: kvnode
    newTag: local
