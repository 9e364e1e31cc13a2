package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admin"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/keyring"
	"github.com/holt-project/holt/server/membership"
	"github.com/holt-project/holt/server/overview"
)

// abandonedCheck is how often a server looks for the staged objects of a restore that has ended.
const abandonedCheck = 10 * time.Second

// backups saves the state and brings it back.
type backups struct {
	store    *fsm.Store
	restorer *backup.Restorer
	handler  *backup.Handler
	schedule *backup.Schedule // nil if there is none
	log      *slog.Logger
}

// clusterIdentity selects the objects that a restore keeps. Without them nodes could neither find nor trust the
// servers, and revoked tokens, revoked certificates and removed servers would be valid again.
var clusterIdentity = []fsm.Selection{
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-cluster"},
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-front-proxy"},
	keyListing,
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-service-account-keys"},
	{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-token-", Prefix: true},
	{Resource: "secrets", Namespace: membership.Namespace, Name: auth.RevokedPrefix, Prefix: true},
	{Resource: "configmaps", Namespace: membership.Namespace, Name: "holt-removed-", Prefix: true},
	{Resource: "services", Namespace: metav1.NamespaceDefault, Name: apiService},
	{Resource: "endpointslices.discovery.k8s.io", Namespace: metav1.NamespaceDefault, Name: apiService},
}

var keyListing = fsm.Selection{Resource: "secrets", Namespace: membership.Namespace, Name: "holt-keyring"}

// KeptByRestore reports whether a restore keeps the running cluster's object with this key, instead of the backup's.
func KeptByRestore(k fsm.Key) bool {
	return slices.ContainsFunc(clusterIdentity, func(s fsm.Selection) bool {
		return s.Resource == k.Resource && s.Namespace == k.Namespace && (s.Name == k.Name || s.Prefix && strings.HasPrefix(k.Name, s.Name))
	})
}

// newBackups wires the backups of a server. cluster is the fingerprint of the cluster's CA.
func newBackups(s *server, cluster string) (backups, error) {
	here := backup.Header{
		Cluster: cluster, Server: s.cfg.Name, Holt: s.cfg.Version, Kubernetes: api.DefaultVersion.GitVersion,
		ClusterCIDR: s.cfg.clusterCIDRs().String(), ServiceCIDR: s.cfg.serviceCIDRs().String(),
	}
	saver := backup.NewSaver(state{s.store, s.raft}, s.keys.Ring, here)
	b := backups{store: s.store, restorer: backup.NewRestorer(restoreLog{s.raft}, s.keys.Ring, here, clusterIdentity), log: s.cfg.Log}
	if s.cfg.SnapshotInterval > 0 {
		b.schedule = &backup.Schedule{Dir: s.cfg.SnapshotDir, Interval: s.cfg.SnapshotInterval, Keep: s.cfg.SnapshotKeep, Saver: saver, Log: s.cfg.Log}
		if s.cfg.SnapshotS3 != "" {
			bucket, prefix, err := s.cfg.S3.Open(s.cfg.SnapshotS3)
			if err != nil {
				return b, fmt.Errorf("--snapshot-s3: %w", err)
			}
			b.schedule.Uploader = backup.NewUploader(bucket, prefix, here, s.cfg.SnapshotS3Keep)
		}
		for _, c := range b.schedule.Collectors() {
			if err := s.observability.metrics.Register(c); err != nil {
				return b, err
			}
		}
	}
	b.handler = &backup.Handler{
		Saver: saver, Restorer: b.restorer, Schedule: b.schedule,
		Forwarder: admin.Forwarder{Leader: s.raft.Leader, Transport: transport(s.client)}, Allow: administers, Log: s.cfg.Log,
	}
	return b, nil
}

// restoreLog is the Raft log as a restore needs it.
type restoreLog struct{ raft *consensus.Server }

func (l restoreLog) ProposeCommand(ctx context.Context, c fsm.Encoder) (fsm.Result, error) {
	return l.raft.ProposeCommand(ctx, c)
}

func (l restoreLog) TakesLarge(ctx context.Context) error {
	return l.raft.AllKnow(ctx, consensus.ObjectStaging)
}

func (l restoreLog) Stores(ctx context.Context, resource string) error {
	return l.raft.Group().AllStore(ctx, resource)
}

// administers reports whether the request comes from an administrator, or from a server that forwards it. A right to
// any URL is not enough, because a backup holds every Secret.
func administers(r *http.Request) bool {
	user, err := auth.Certificates{}.Authenticate(r)
	return err == nil && (user.In(auth.AdminGroup) || user.In(auth.ServersGroup))
}

// handlers returns the handlers by path.
func (b backups) handlers() map[string]http.Handler {
	return map[string]http.Handler{
		backup.PathSave:    http.HandlerFunc(b.handler.Save),
		backup.PathRestore: http.HandlerFunc(b.handler.Restore),
		backup.PathList:    http.HandlerFunc(b.handler.List),
	}
}

// run makes the scheduled backups and cleans up after failed restores, until ctx ends.
func (b backups) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	if b.schedule != nil {
		wg.Go(func() { b.schedule.Run(ctx) })
	}
	for {
		select {
		case <-time.After(abandonedCheck):
			b.dropStaged(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// status describes the schedule. It is nil without a schedule.
func (b backups) status() *backup.Status {
	if b.schedule == nil {
		return nil
	}
	st := b.schedule.Status()
	return &st
}

// problems warns if backups have left this machine, and the keys that open them have not. The leader speaks for
// holt snapshot save, so that the warning appears once.
func (b backups) problems(leads bool) []overview.OwnProblem {
	uploads := b.schedule != nil && b.schedule.Uploader != nil
	for i, key := range keyring.Listed(b.store.View()) {
		where := "holt snapshot save has written backups"
		switch {
		case key.Exported:
			continue
		case uploads && i == 0:
			where = "the backups in S3 are encrypted"
		case !leads || !key.Saved:
			continue
		}
		return []overview.OwnProblem{{Severity: overview.Warning, Command: keyring.ExportCommand(key.ID),
			Reason: fmt.Sprintf("%s with key %s, which has never been exported: they are lost with the servers", where, key.ID)}}
	}
	return nil
}

// dropStaged drops what an unfinished restore has staged. It does nothing on a follower.
func (b backups) dropStaged(ctx context.Context) {
	if err := b.restorer.DropAbandoned(ctx, b.store.View()); err != nil && !errors.Is(err, consensus.ErrNotLeader) && ctx.Err() == nil {
		b.log.Warn("an unfinished restore could not be dropped; it is tried again", "error", err)
	}
}
