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
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/api/aggregator"
	"github.com/holt-project/holt/server/auth/tokens"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

// Load reads the rotation that is under way.
func Load(v fsm.View) (s holtapi.RotationState, err error) {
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

// edit changes the data of one Secret. It is safe to repeat.
type edit struct {
	secret fsm.Key
	change func(data map[string][]byte) error
}

// edits returns the changes that begin the phase of s. The last edit records the phase, so an interrupted step is repeated.
func edits(s holtapi.RotationState) (all []edit) {
	if s.Has(holtapi.KeyToken) && s.Phase != holtapi.PhaseNone {
		change := map[holtapi.RotationPhase]func(map[string][]byte) error{
			holtapi.PhaseAdd:  tokens.AddKey,
			holtapi.PhaseUse:  tokens.UseNewKey,
			holtapi.PhaseDrop: tokens.DropOldKeys,
		}
		all = append(all, edit{tokens.SecretKey, change[s.Phase]})
	}
	if s.Has(holtapi.KeyCA) && s.Phase != holtapi.PhaseNone {
		all = append(all, edit{aggregator.AuthorityKey, func(data map[string][]byte) error { return advanceFields(s.Phase, data, addCA) }})
	}
	return append(all, edit{clusterkeys.Key, func(data map[string][]byte) error { return changeCluster(s, data) }})
}

// changeCluster applies the phase to the data of the cluster's Secret. After an error, data may be partly changed, and the
// caller must discard it.
func changeCluster(s holtapi.RotationState, data map[string][]byte) error {
	if s.Phase == holtapi.PhaseNone {
		delete(data, clusterkeys.Rotation)
		return nil
	}
	encoded, err := json.Marshal(s)
	if err != nil {
		return err
	}
	data[clusterkeys.Rotation] = encoded
	return advanceFields(s.Phase, data, func(data map[string][]byte) error {
		if s.Has(holtapi.KeyGossip) {
			data[clusterkeys.Next+clusterkeys.Gossip] = gossip.NewKey()
		}
		if !s.Has(holtapi.KeyCA) {
			return nil
		}
		if err := addCA(data); err != nil {
			return err
		}
		return crossSign(data)
	})
}

// advanceFields moves the fields of a Secret to phase p. In Add, it calls add to create the next keys. In Use, the next
// keys become current and the current ones become old. In Drop, it deletes the old keys.
func advanceFields(p holtapi.RotationPhase, data map[string][]byte, add func(map[string][]byte) error) error {
	if p == holtapi.PhaseAdd {
		return add(data)
	}
	for _, field := range slices.Collect(maps.Keys(data)) {
		name, isNext := strings.CutPrefix(field, clusterkeys.Next)
		if isNext && p == holtapi.PhaseUse {
			data[clusterkeys.Old+name] = data[name]
			data[name] = data[field]
			delete(data, field)
		} else if p == holtapi.PhaseDrop && strings.HasPrefix(field, clusterkeys.Old) {
			delete(data, field)
		}
	}
	return nil
}

func addCA(data map[string][]byte) error {
	next, err := pki.NewAuthority(time.Now())
	if err != nil {
		return err
	}
	data[clusterkeys.Next+clusterkeys.CACert] = next.CertPEM
	data[clusterkeys.Next+clusterkeys.CAKey] = next.KeyPEM
	return nil
}

// crossSign has the current CA sign the next one, and appends the current CA and that cross certificate to the CA lineage.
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
	if err != nil {
		return err
	}
	data[clusterkeys.Lineage] = slices.Concat(data[clusterkeys.Lineage], link)
	return nil
}
