package rotation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/api/aggregator"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// The keys that can be rotated. CA includes the front proxy's CA.
const (
	CA     = "ca"
	Gossip = "gossip"
	Token  = "token"
)

// Keys lists them, sorted.
var Keys = []string{CA, Gossip, Token}

// Phase is how far a rotation is. The values are stored.
type Phase string

const (
	// None means that no rotation is under way.
	None Phase = ""
	// Add trusts the new keys, while the old keys sign.
	Add Phase = "add"
	// Use signs with the new keys, and still trusts the old keys.
	Use Phase = "use"
	// Drop trusts only the new keys.
	Drop Phase = "drop"
)

// Next returns the phase that follows.
func (p Phase) Next() Phase { return map[Phase]Phase{None: Add, Add: Use, Use: Drop}[p] }

// State is a rotation. The zero value means that none is under way.
type State struct {
	Phase Phase    `json:"phase,omitempty"`
	Keys  []string `json:"keys,omitempty"`
}

// Has reports whether the rotation replaces the key.
func (s State) Has(key string) bool { return slices.Contains(s.Keys, key) }

// Load reads the rotation that is under way.
func Load(v fsm.View) (s State, err error) {
	o, ok := v.Get(clusterkeys.Key)
	if !ok {
		return s, clusterkeys.ErrNoCluster
	}
	if data := o.Value.(*corev1.Secret).Data[clusterkeys.Rotation]; data != nil {
		if err := json.Unmarshal(data, &s); err != nil {
			return s, fmt.Errorf("%s of %s: %w", clusterkeys.Rotation, clusterkeys.Key, err)
		}
	}
	return s, nil
}

// edit changes the data of one Secret. It may be repeated.
type edit struct {
	secret fsm.Key
	change func(data map[string][]byte) error
}

// edits returns the changes that begin the phase of s. The last edit records the phase, so an interrupted step is repeated.
func (s State) edits() (all []edit) {
	if s.Has(Token) && s.Phase != None {
		change := map[Phase]func(map[string][]byte) error{Add: tokens.AddKey, Use: tokens.UseNewKey, Drop: tokens.DropOldKeys}
		all = append(all, edit{tokens.SecretKey, change[s.Phase]})
	}
	if s.Has(CA) && s.Phase != None {
		all = append(all, edit{aggregator.AuthorityKey, func(data map[string][]byte) error { return s.Phase.turn(data, addCA) }})
	}
	return append(all, edit{clusterkeys.Key, s.changeCluster})
}

func (s State) changeCluster(data map[string][]byte) (err error) {
	if s.Phase == None {
		delete(data, clusterkeys.Rotation)
		return nil
	}
	if data[clusterkeys.Rotation], err = json.Marshal(s); err != nil {
		return err
	}
	return s.Phase.turn(data, func(data map[string][]byte) error {
		if s.Has(Gossip) {
			data[clusterkeys.Next+clusterkeys.Gossip] = gossip.NewKey()
		}
		if !s.Has(CA) {
			return nil
		}
		if err := addCA(data); err != nil {
			return err
		}
		return crossSign(data)
	})
}

// turn changes a Secret with the fields of package clusterkeys. add puts the next values into it.
func (p Phase) turn(data map[string][]byte, add func(map[string][]byte) error) error {
	if p == Add {
		return add(data)
	}
	for _, field := range slices.Collect(maps.Keys(data)) {
		if name, next := strings.CutPrefix(field, clusterkeys.Next); next && p == Use {
			data[clusterkeys.Old+name], data[name] = data[name], data[field]
			delete(data, field)
		} else if p == Drop && strings.HasPrefix(field, clusterkeys.Old) {
			delete(data, field)
		}
	}
	return nil
}

func addCA(data map[string][]byte) error {
	next, err := pki.NewAuthority(time.Now())
	if err == nil {
		data[clusterkeys.Next+clusterkeys.CACert] = next.CertPEM
		data[clusterkeys.Next+clusterkeys.CAKey] = next.KeyPEM
	}
	return err
}

func crossSign(data map[string][]byte) error {
	current, err := pki.LoadAuthority(data[clusterkeys.CACert], data[clusterkeys.CAKey])
	if err != nil {
		return err
	}
	next, err := pki.LoadAuthority(data[clusterkeys.Next+clusterkeys.CACert], data[clusterkeys.Next+clusterkeys.CAKey])
	if err != nil {
		return err
	}
	link, err := current.CrossSign(next)
	data[clusterkeys.Lineage] = slices.Concat(data[clusterkeys.Lineage], link)
	return err
}
