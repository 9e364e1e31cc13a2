package bootstrap

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/cluster/membership"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
)

// ClusterIdentity selects the objects that a restore keeps. Without them nodes could neither find nor trust the
// servers, and revoked tokens, revoked certificates and removed servers would be valid again.
var ClusterIdentity = []fsm.Selection{
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-cluster"},
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-front-proxy"},
	KeyListing,
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-service-account-keys"},
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-token-", Prefix: true},
	{Resource: "secrets", Namespace: membership.Namespace, Name: usernames.RevokedPrefix, Prefix: true},
	{Resource: "configmaps", Namespace: membership.Namespace, Name: "holt-removed-", Prefix: true},
	{Resource: "configmaps", Namespace: membership.Namespace, Name: protected.ConsoleOpen.Name}, // a restore opens no port
	{Resource: "configmaps", Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName},  // and never turns the trash off
	{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: nodenet.ConfigMap},        // nor encryption
	// Without this marker, the leader would turn on a trash that an administrator has turned off.
	{Resource: "configmaps", Namespace: metav1.NamespaceSystem, Name: safedefaults.ConfigMap},
	// The floating IP stays where the provider has put it.
	{Resource: "configmaps", Namespace: membership.Namespace, Name: protected.FloatingIP.Name},
	// A restore does not change which alerts have been sent.
	{Resource: "secrets", Namespace: membership.Namespace, Name: protected.AlertLedgerPrefix, Prefix: true},
	// Nor does it bring back a namespace that was erased from the trash, or lose one whose volumes the nodes still keep.
	{Resource: kinds.TrashStore, Namespace: kinds.TrashEntries, Prefix: true},
	{Resource: kinds.TrashStore, Namespace: kinds.TrashParts, Prefix: true},
	{Resource: "services", Namespace: metav1.NamespaceDefault, Name: apiService},
	{Resource: "endpointslices.discovery.k8s.io", Namespace: metav1.NamespaceDefault, Name: apiService},
}

// KeyListing selects the Secret that lists the IDs of the encryption keys.
var KeyListing = fsm.Selection{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-keyring"}
