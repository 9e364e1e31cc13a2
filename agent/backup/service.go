package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"

	shim "github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/volume/transfer"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/restic"
)

// maxJobSize bounds the JSON of a job, in bytes.
const maxJobSize = 1 << 20

// Pods controls the node's pods. See pods.Manager for the methods.
type Pods interface {
	Writers(namespace, claim string) []*corev1.Pod
	CheckPause(ctx context.Context, pods []*corev1.Pod) error
	WhilePaused(ctx context.Context, pods []*corev1.Pod, limit time.Duration, f func(context.Context) error) (time.Duration, error)
	Container(ctx context.Context, namespace, pod, container string) (shim.Container, error)
}

// Volumes gives access to the node's volumes. See transfer.Service for the methods.
type Volumes interface {
	Hold(name, purpose string) (release func(), err error)
	Borrow(ctx context.Context, v volumebackup.Volume) (path string, borrowed context.Context, release func() error, err error)
	Restore(ctx context.Context, job volumebackup.RestoreJob, from transfer.Snapshot) error
}

// Config holds the dependencies of a Service.
type Config struct {
	Node string
	// Dir has the shadow copies. It is created when the first one is.
	Dir    string
	Restic restic.Runner
	// Servers reaches the servers with the node's certificate.
	Servers http.RoundTripper
	// ServerHost returns the host at which this node reaches the server with a cluster address. Nil means that address itself.
	ServerHost func(clusterAddress string) string
	Pods       Pods
	Volumes    Volumes
	// Synced is closed once the agent knows the node's pods and volumes. HasVolume is called only after that.
	Synced    []<-chan struct{}
	HasVolume func(name string) bool
	// Headroom returns how many bytes must stay free on a disk of this capacity to avoid evicting pods.
	Headroom func(capacity int64) int64
	Log      *slog.Logger
}

// Service runs the backups and restores of one node.
type Service struct {
	Config
	shadows *shadows
}

// New returns a Service, and removes the temporary files that a crash has left.
func New(c Config) *Service {
	if err := c.Restic.Clean(); err != nil {
		c.Log.Warn("cannot remove restic's temporary files", "error", err)
	}
	return &Service{Config: c, shadows: newShadows(c)}
}

// Run removes the shadow copies that are no longer needed or that the disk has no room for, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if client.AwaitAll(ctx, s.Synced...) {
		s.shadows.run(ctx)
	}
}

// Serve runs the job of a request. It returns an error only before it has answered.
func (s *Service) Serve(w http.ResponseWriter, r *http.Request) error {
	run, err := s.parse(w, r)
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	ctx := r.Context()
	if !client.AwaitAll(ctx, s.Synced...) {
		return ctx.Err()
	}
	out := startReporter(w)
	var result volumebackup.Result
	err = s.Restic.Check(ctx)
	if err == nil {
		result, err = run(ctx, out)
	} else {
		err = failf(volumebackup.CauseUnprotected, "node %s: %v", s.Node, err)
	}
	if err != nil && ctx.Err() != nil { // if the leader has hung up instead, nobody reads this
		err = fmt.Errorf("the agent of node %s has stopped; try again once it is back, or see holt why node/%[1]s", s.Node)
	}
	out.finish(result, err)
	return nil
}

type runFunc func(context.Context, *reporter) (volumebackup.Result, error)

func (s *Service) parse(w http.ResponseWriter, r *http.Request) (runFunc, error) {
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxJobSize))
	if r.URL.Path == volumebackup.RestorePath {
		var job volumebackup.RestoreJob
		if err := decoder.Decode(&job); err != nil {
			return nil, err
		}
		if !isValid(job.Volume) || !restic.IsID(job.Snapshot) {
			return nil, errInvalidJob
		}
		return func(ctx context.Context, out *reporter) (volumebackup.Result, error) {
			return volumebackup.Result{}, s.restore(ctx, job, out)
		}, nil
	}
	var job volumebackup.BackupJob
	if err := decoder.Decode(&job); err != nil {
		return nil, err
	}
	isInvalid := func(source volumebackup.Source) bool {
		return !isValid(source.Volume) || source.Parent != "" && !restic.IsID(source.Parent)
	}
	if len(job.Sources) == 0 || slices.ContainsFunc(job.Sources, isInvalid) {
		return nil, errInvalidJob
	}
	return func(ctx context.Context, out *reporter) (volumebackup.Result, error) {
		return s.backUp(ctx, job, out)
	}, nil
}

var errInvalidJob = errors.New("the job names no valid volume or snapshot")

// isValid checks the name, which becomes part of a path.
func isValid(v volumebackup.Volume) bool { return len(validation.IsDNS1123Subdomain(v.Name)) == 0 }
