package csi

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

// API is the part of a node's client that this package uses. Reads must be linearizable.
type API interface {
	Get(ctx context.Context, r schema.GroupVersionResource, namespace, name string, out client.Object) error
	Create(ctx context.Context, r schema.GroupVersionResource, object client.Object) error
	Update(ctx context.Context, r schema.GroupVersionResource, object client.Object, subresource string) error
}

var (
	nodesGVR       = corev1.SchemeGroupVersion.WithResource("nodes")
	secretsGVR     = corev1.SchemeGroupVersion.WithResource("secrets")
	claimsGVR      = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	volumesGVR     = corev1.SchemeGroupVersion.WithResource("persistentvolumes")
	driversGVR     = storagev1.SchemeGroupVersion.WithResource("csidrivers")
	csiNodesGVR    = storagev1.SchemeGroupVersion.WithResource("csinodes")
	attachmentsGVR = storagev1.SchemeGroupVersion.WithResource("volumeattachments")
)

// Config describes the node. All fields are required.
type Config struct {
	Name  string
	Paths nodepaths.Paths
	API   API
	// Cached returns the Node without a request. It may be stale, or nil.
	Cached func() *corev1.Node
	// Event must not block.
	Event func(about corev1.ObjectReference, kind, reason, message string)
	Log   *slog.Logger
}

// Node has the CSI drivers and volumes of this node.
type Node struct {
	cfg  Config
	wake chan struct{} // wakes Run
	// reporting is held while volumesInUse is written, and announcing while the drivers are written to the Node and the
	// CSINode.
	reporting, announcing turn

	mu      sync.Mutex
	drivers []*driver       // in the order of registration
	seen    map[string]bool // the names of all drivers that have registered with this agent
	// registered is closed and replaced when a driver registers.
	registered chan struct{}
	volumes    map[volumeID]*nodeVolume
}

// Open reads the records of the previous agent.
func Open(cfg Config) *Node {
	n := &Node{cfg: cfg, wake: make(chan struct{}, 1), reporting: newTurn(), announcing: newTurn(),
		seen: map[string]bool{}, registered: make(chan struct{}), volumes: map[volumeID]*nodeVolume{}}
	n.eachRecord(n.pluginDir("*", "*"), func(_ string, r *record) {
		n.volume(r.volumeID).inUse = r.Attachment != ""
	})
	n.eachRecord(n.publishDir("*", "*"), func(dir string, r *record) {
		v := n.volume(r.volumeID)
		v.inUse = v.inUse || r.Attachment != ""
		v.pods[types.UID(filepath.Base(filepath.Join(dir, "../../..")))] = true
	})
	return n
}

// eachRecord visits the records in the directories that match pattern. It logs and skips a record that cannot be read, so
// that one damaged file does not block the other volumes.
func (n *Node) eachRecord(pattern string, visit func(dir string, r *record)) {
	dirs, _ := filepath.Glob(pattern) // Glob silently skips unreadable directories, and fails only on a malformed pattern
	for _, dir := range dirs {
		if r, err := readRecord(dir); err != nil {
			n.cfg.Log.Error("a CSI volume cannot be cleaned up", "error", err)
		} else if r != nil && r.Staging+r.Target != "" { // a kubelet's record has neither
			visit(dir, r)
		}
	}
}

const (
	// resyncInterval is how often the cached Node is compared with the drivers and volumes.
	resyncInterval = 10 * time.Second
	// startGrace is how long the drivers of the previous agent have to register again.
	startGrace = 30 * time.Second
)

// Run unstages unused volumes, and keeps the Node and the CSINode up to date, until ctx is canceled.
func (n *Node) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	started := time.Now()
	for ctx.Err() == nil {
		for _, v := range n.takeUnused() {
			group.Go(func() { n.unstageUnused(ctx, v) })
		}
		delay := resyncInterval
		if node := n.cfg.Cached(); node != nil {
			inUseErr := n.syncInUse(ctx, node)
			graceOver := time.Since(started) > startGrace
			driversErr := n.syncDrivers(ctx, node, graceOver)
			err := errors.Join(inUseErr, driversErr)
			if err != nil && ctx.Err() == nil {
				n.cfg.Log.Warn("cannot report the node's CSI drivers and volumes; will retry", "error", err)
				delay = 2 * time.Second
			}
		}
		sleep.OrWake(ctx, delay, n.wake)
	}
}

func (n *Node) wakeUp() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// turn is a lock that a caller stops waiting for when its context is canceled.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (t turn) with(ctx context.Context, f func() error) error {
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
