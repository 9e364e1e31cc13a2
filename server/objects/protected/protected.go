package protected

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Namespace holds all protected objects.
const Namespace = metav1.NamespaceSystem

// Refusal is the reason that other callers get.
const Refusal = "no role grants access to the cluster's own keys and revocations: use a server's admin.kubeconfig (impersonating an administrator is not enough)"

// LoginPrefix begins the names of the Secrets of the console's logins.
const LoginPrefix = "holt-login-"

// AlertSettings is the Secret with the URLs of the receivers of alerts. AlertLedgerPrefix begins the names of the Secrets that
// record what each receiver has been sent.
const (
	AlertSettings     = "holt-alert-receivers"
	AlertLedgerPrefix = "holt-alert-ledger-"
)

// ConsoleOpen is the ConfigMap whose existence opens the console's port on all servers.
var ConsoleOpen = fsm.Key{Resource: "configmaps", Namespace: Namespace, Name: "holt-console-open"}

// FloatingIP is the ConfigMap that names the server to which the floating IP should point.
var FloatingIP = fsm.Key{Resource: "configmaps", Namespace: Namespace, Name: "holt-floating-ip"}

// network is the ConfigMap that says which pod traffic is encrypted.
var network = fsm.Key{Resource: "configmaps", Namespace: Namespace, Name: nodenet.ConfigMap}

// volumeTrash is the ConfigMap without which the nodes erase a deleted volume at once.
var volumeTrash = fsm.Key{Resource: "configmaps", Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName}

// safeDefaults is the ConfigMap that keeps the leader from turning the trash on again.
var safeDefaults = fsm.Key{Resource: "configmaps", Namespace: Namespace, Name: safedefaults.ConfigMap}

// volumeBackups is the ConfigMap without which nothing warns about missing backups of volumes. The leader also relies on it to
// notice that a backup location has lost its contents.
var volumeBackups = fsm.Key{Resource: "configmaps", Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}

var (
	secretNames = []string{
		"holt-cluster",              // the CA's key and the gossip key
		"holt-front-proxy",          // the key with which servers name users to extension API servers
		"holt-service-account-keys", // the keys that sign tokens
		"holt-keyring",              // the IDs of the encryption keys
		AlertSettings,
	}
	secretPrefixes = []string{
		"holt-token-",        // join tokens
		"holt-revoked-",      // revoked certificates
		"holt-acme-account-", // the keys of ACME accounts, which can revoke the certificates of all sites
		LoginPrefix,
		AlertLedgerPrefix,
	}
)

// removedServers begins the names of the ConfigMaps that keep removed servers out.
const removedServers = "holt-removed-"

// Hidden reports whether only administrators and servers may read the object. A hidden object is also Locked.
func Hidden(k fsm.Key) bool {
	return MayHide(k.Resource, k.Namespace) && k.Namespace != "" && (slices.Contains(secretNames, k.Name) ||
		slices.ContainsFunc(secretPrefixes, func(prefix string) bool { return strings.HasPrefix(k.Name, prefix) }))
}

// Locked reports whether only administrators and servers may create, change or delete the object.
func Locked(k fsm.Key) bool {
	isRemovedServer := k.Resource == "configmaps" && k.Namespace == Namespace && strings.HasPrefix(k.Name, removedServers)
	isSetting := k == ConsoleOpen || k == FloatingIP || k == network || k == volumeTrash || k == safeDefaults || k == volumeBackups
	return Hidden(k) || isSetting || isRemovedServer
}

// MayHide reports whether a collection can hold hidden objects. The empty namespace means all namespaces.
func MayHide(resource, namespace string) bool {
	return resource == "secrets" && (namespace == Namespace || namespace == "")
}
