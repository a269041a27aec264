// Package kubernetes is not for programs: it tests the manifests in this folder without a
// Kubernetes cluster. README.md explains how to use them.
//
// manifest_test.go reads them as strictly as an API server, and checks what refers to something
// else by name. pods_test.go starts the programs with the arguments in them, and does what
// README.md describes.
package kubernetes
