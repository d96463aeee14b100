//go:build cluster

// Package cluster runs docs/deploy/kubernetes.md, and the job of docs/audit/kubernetes.md, against
// a real Kubernetes cluster, with the helm and kubectl programs. It needs Helm 4, Docker, curl and
// the full Git history, and a cluster with a default StorageClass. With kind:
//
//	kind create cluster --name signet --kubeconfig /tmp/signet.kubeconfig
//	make test-cluster SIGNET_TEST_KUBECONFIG=/tmp/signet.kubeconfig \
//		SIGNET_TEST_LOAD_IMAGES='kind load docker-image --name signet'
//
// SIGNET_TEST_KUBECONFIG names the cluster, and must not be the default kubeconfig.
// SIGNET_TEST_LOAD_IMAGES is a command that copies the images in its arguments from Docker to
// the cluster's nodes. SIGNET_IMAGE, VAULT_IMAGE and REDIS_IMAGE replace the images that
// `make images` builds.
//
// The tests create namespaces and ClusterRoleBindings whose names start with signet-test-, and
// delete them afterward. Vault and Redis run as pods.
package cluster
