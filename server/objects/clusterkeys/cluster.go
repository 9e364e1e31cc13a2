package clusterkeys

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
)

// Key names the Secret.
var Key = fsm.Key{Resource: "secrets", Namespace: metav1.NamespaceSystem, Name: "holt-cluster"}

// The fields of the Secret.
const (
	CACert = "ca.crt"
	CAKey  = "ca.key"
	Gossip = "gossip.key"
	// Lineage is that of pki.Trust.
	Lineage = "ca.lineage"
	// Rotation exists while a rotation is under way. Package rotation defines its content.
	Rotation = "rotation"
	// Next and Old begin the fields of a key's second value.
	Next = "next."
	Old  = "old."
)

// ErrNoCluster says that the Secret is not in the store yet, because the cluster is being created or the server has not caught up.
var ErrNoCluster = errors.New("this server is still starting; if this persists, run holt status to see why")

// Cluster is the content of the Secret.
type Cluster struct {
	// Authority is the CA that signs new certificates.
	Authority *pki.Authority
	// Keys are what every machine gets.
	join.Keys
	Rotating bool
}

// Secret returns the Secret of a new cluster.
func Secret(authority *pki.Authority, gossipKey []byte) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: Key.Namespace, Name: Key.Name},
		Type:       "holt.dev/cluster",
		Data:       map[string][]byte{CACert: authority.CertPEM, CAKey: authority.KeyPEM, Gossip: gossipKey},
	}
}

// Load reads the Secret.
func Load(v fsm.View) (Cluster, error) {
	o, ok := v.Get(Key)
	if !ok {
		return Cluster{}, ErrNoCluster
	}
	data := o.Value.(*corev1.Secret).Data
	authority, err := pki.LoadAuthority(data[CACert], data[CAKey])
	if err != nil {
		return Cluster{}, fmt.Errorf("secret %s/%s: %w", Key.Namespace, Key.Name, err)
	}
	if len(data[Gossip]) == 0 {
		return Cluster{}, fmt.Errorf("secret %s/%s has no %s", Key.Namespace, Key.Name, Gossip)
	}
	trust := pki.Trust{AuthorityPEM: Bundle(v, Key), Lineage: data[Lineage]}
	return Cluster{authority, join.Keys{Revision: o.Revision, Trust: trust, Gossip: values(data, Gossip)}, data[Rotation] != nil}, nil
}

// Bundle returns the certificates of the trusted CAs in a Secret, beginning with the CA that signs. It is empty without
// that Secret.
func Bundle(v fsm.View, secret fsm.Key) []byte {
	o, ok := v.Get(secret)
	if !ok {
		return nil
	}
	return slices.Concat(values(o.Value.(*corev1.Secret).Data, CACert)...)
}

func values(data map[string][]byte, name string) [][]byte {
	return slices.DeleteFunc([][]byte{data[name], data[Next+name], data[Old+name]}, func(value []byte) bool { return len(value) == 0 })
}
