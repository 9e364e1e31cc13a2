package upgradedefaults

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/safedefaults"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/nodesupport"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const configMaps = "configmaps"

var trashKey = fsm.Key{Resource: configMaps, Namespace: volumedata.TrashNamespace, Name: volumedata.TrashName}

// New returns the controller. servers says whether all servers have been upgraded.
func New(servers *controllers.Agreement) controllers.Controller {
	onlyKey := []fsm.Key{kinds.SafeDefaultsKey}
	return controllers.Controller{
		Name: "upgrade-defaults-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"nodes": func(fsm.View, *fsm.Object) []fsm.Key { return onlyKey },
			configMaps: func(_ fsm.View, o *fsm.Object) []fsm.Key {
				// Any of these ConfigMaps will do, so that a sweep also plans for a cluster without nodes.
				if o.Namespace != kinds.SafeDefaultsKey.Namespace {
					return nil
				}
				return onlyKey
			},
		},
		Wake: servers.Changed,
		Plan: func(v fsm.View, _ fsm.Key, _ time.Time) (p controllers.Plan) {
			if servers.Support() != controllers.AllKnow {
				return p
			}
			if next := nextConfigMap(v); next != nil {
				p.Create(configMaps, next)
			}
			return p
		},
	}
}

// nextConfigMap returns the ConfigMap to create now, or nil. They are created one at a time, because the marker must not be
// stored if the trash's setting is rejected.
func nextConfigMap(v fsm.View) *corev1.ConfigMap {
	if kinds.HasSafeDefaults(v) {
		if kinds.EncryptionIsOnTrial(v) && trialHasPassed(v) {
			return nodenet.EncryptAuto.Setting()
		}
		return nil
	}
	if hasOlderAgent(v) {
		return nil
	}
	if _, trashIsOn := v.Get(trashKey); !trashIsOn {
		return volumedata.TrashSetting(volumedata.DefaultKeep)
	}
	return safedefaults.Marker()
}

// hasOlderAgent also counts a node that is down. An older agent knows no trial, so it would boot without a plain path.
func hasOlderAgent(v fsm.View) bool {
	for o := range v.List("nodes", "") {
		if nodesupport.Lacks(o.Value.(*corev1.Node), safedefaults.SupportAnnotation) {
			return true
		}
	}
	return false
}

// trialHasPassed reports whether all pairs of nodes that EncryptAuto affects have shaken hands.
func trialHasPassed(v fsm.View) bool {
	nodes := kinds.NodesObeyingEncryption(v)
	if nodenet.ExposedNode(nodes) == "" {
		return true
	}
	trial := kinds.EncryptionTrial(v)
	for _, node := range nodes {
		hasKey := node.Annotations[nodenet.OfferAnnotation] != "" // without one, nobody tries to shake hands with the node
		if !hasKey || node.Annotations[nodenet.TrialPassedAnnotation] != trial {
			return false
		}
	}
	return true
}
