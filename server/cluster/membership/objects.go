package membership

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// Namespace holds the objects that make up the cluster's identity, such as the records of removed servers.
const Namespace = metav1.NamespaceSystem
