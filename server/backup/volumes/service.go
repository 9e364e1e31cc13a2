package volumes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// Agents reaches the agents of nodes.
type Agents interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	// Name is this server's name, and URL is where agents reach it.
	Name, URL string
	// Address is the value of --backup-to. If it is empty, this server takes no backups of volumes.
	Address string
	// Location is the cluster's directory at Address.
	Location location.Location
	Interval time.Duration
	Policy   volumebackup.Policy
	Restic   restic.Runner
	Keys     func() encryption.Ring
	State    *fsm.Store
	// SealKeys, unless nil, returns once the recovery key covers the keys, if the cluster has one.
	SealKeys func(context.Context) error
	// Linearize returns once this server has seen all committed writes.
	Linearize func(context.Context) error
	// SaveState copies the cluster's present state and its pushed images to the location.
	SaveState func(context.Context) error
	// SaveImages copies blobs of the namespace with a UID to the location.
	SaveImages func(ctx context.Context, uid string, blobs []images.Blob) error
	Kinds      *kinds.Registry
	Agents     Agents
	Authz      auth.Rules
	// Leader reports whether this server leads, as its last result.
	Leader func() (name, address string, self bool)
	Log    *slog.Logger
}

// Service is one server's part in the backups of volumes.
type Service struct {
	Config
	// term is nil unless this server leads and has a location.
	term atomic.Pointer[term]
}

// New returns a Service, and removes the temporary files that a crash has left.
func New(c Config) *Service {
	if err := c.Restic.Clean(); err != nil {
		c.Log.Warn("cannot remove restic's temporary files", "error", err)
	}
	return &Service{Config: c}
}

// Lead takes backups and restores claims until ctx ends, which must happen when this server stops leading.
func (s *Service) Lead(ctx context.Context, writer controllers.Writer) {
	if s.Address == "" {
		s.reportMissingSetting(ctx, writer)
		return
	}
	t := newTerm(ctx, s, writer)
	s.term.Store(t)
	defer s.term.Store(nil)
	t.run(ctx)
}

// errOff is the error of a leader that has no location.
func (s *Service) errOff() error {
	if _, configured := settingsIn(s.State.View()); !configured {
		return errors.New("this cluster does not back up its volumes; to turn that on, set --backup-to on all servers")
	}
	return fmt.Errorf("no volumes are being backed up, because the leader %s does not have --backup-to; set it on all servers, "+
		"or if you have turned backups off on purpose, run: %s", s.Name, deleteSettingsCommand)
}

// confirmLeadership fails unless the term is still this server's. It asks a majority, because a server that was paused or cut
// off would otherwise change the location behind the next leader's back.
func (s *Service) confirmLeadership(ctx, term context.Context) error {
	if err := s.Linearize(ctx); err != nil {
		return fmt.Errorf("confirm that %s still leads: %w", s.Name, err)
	}
	if _, _, self := s.Leader(); !self || term.Err() != nil {
		return errLeaderChanged
	}
	return nil
}

var errLeaderChanged = errors.New("the leader has changed")
