package streams

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sites/feed"
)

// nodeProxyResource is the resource that this handler's errors refer to.
var nodeProxyResource = schema.GroupResource{Resource: "nodes/proxy"}

// Source looks up what runs on the node. Its errors are Kubernetes API errors.
type Source interface {
	// ContainerLog returns the path of a container's log below the log directory, and a channel that is closed when the
	// container has exited and its log is complete.
	ContainerLog(namespace, pod, container string, previous bool) (path string, done <-chan struct{}, err error)
	// Container returns a running container.
	Container(ctx context.Context, namespace, pod, container string) (client.Container, error)
	// PodNetwork returns the address of a running pod and the path of its network namespace, which is empty for the host
	// network.
	PodNetwork(namespace, pod string) (addr netip.Addr, netns string, err error)
}

// Config configures a handler. LogDir and Allow are required.
type Config struct {
	LogDir string
	// Metrics serves /metrics; nil serves none.
	Metrics http.Handler
	// Stats serves the routes below /stats, /metrics/resource and /metrics/cadvisor; nil serves none.
	Stats http.Handler
	// Probes serves /metrics/probes; nil serves none.
	Probes http.Handler
	// PodLogs serves the paths of package podlogs; it may be nil.
	PodLogs http.Handler
	// Sites serves feed.AgentPath; it may be nil.
	Sites http.HandlerFunc
	// Volumes and VolumeData serve the routes of holt volume, and Backups serves the leader's jobs; they may be nil. They return
	// an error only before they have answered.
	Volumes, VolumeData, Backups func(http.ResponseWriter, *http.Request) error
	// ImageSettings answers the requests for holtapi.AgentPathImageSettings; it may be nil.
	ImageSettings func(context.Context, holtapi.ImageRequest) (holtapi.ImageSettings, error)
	// Pods lists the node's pods, and RunningPods the pods with a running container; nil means no pods.
	Pods, RunningPods func() []*corev1.Pod
	// Settings is the KubeletConfiguration that /configz shows.
	Settings map[string]any
	// Allow reports whether a request comes from a server of the cluster.
	Allow func(*http.Request) bool
	// AuthorizeToken returns the API's error unless the token may get this subresource of the node; nil admits no token.
	AuthorizeToken func(ctx context.Context, token, subresource string) error
}

// Handler returns the handler for the requests that servers send to a node.
func Handler(cfg Config, source Source, log *slog.Logger) http.Handler {
	mux := http.NewServeMux()
	noPods := func() []*corev1.Pod { return nil }
	if cfg.Pods == nil {
		cfg.Pods = noPods
	}
	if cfg.RunningPods == nil {
		cfg.RunningPods = noPods
	}

	reads := newLogReads(cfg, source)
	logs := &logHandler{cfg: cfg, source: source, reads: reads, log: log}
	mux.Handle("GET /logs/{namespace}/{pod}/{container}", logs)
	mux.Handle("GET /containerLogs/{namespace}/{pod}/{container}", logs)
	mux.Handle("GET /logs/", &logDirHandler{dir: cfg.LogDir, log: log})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if _, err := w.Write([]byte("ok")); err != nil {
			log.Debug("cannot respond to a health check", "error", err)
		}
	})
	handleDocuments(mux, cfg, log)
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		mux.Handle(method+" /exec/{namespace}/{pod}/{container}", &remoteHandler{source: source, log: log})
		mux.Handle(method+" /attach/{namespace}/{pod}/{container}", &remoteHandler{source: source, log: log, attach: true, reads: reads})
		mux.Handle(method+" /portForward/{namespace}/{pod}", &forwardHandler{source: source, log: log})
	}
	mux.Handle("GET /dial/{namespace}/{pod}/{port}", &dialHandler{source: source, log: log})
	if cfg.Metrics != nil {
		mux.Handle("GET /metrics", cfg.Metrics)
	}
	if cfg.PodLogs != nil {
		mux.Handle(podlogs.Prefix, cfg.PodLogs)
	}
	if cfg.Sites != nil {
		mux.Handle("GET "+feed.AgentPath, cfg.Sites)
	}
	if cfg.Volumes != nil {
		mux.Handle(transfer.Prefix+"{kind}/{name}/{operation}", writingErrors(cfg.Volumes, log))
	}
	if cfg.VolumeData != nil {
		mux.Handle("POST "+volumedata.RoutePrefix+"{kind}/{name}/{operation}", writingErrors(cfg.VolumeData, log))
		mux.Handle("GET "+volumedata.ReportRoute, writingErrors(cfg.VolumeData, log))
	}
	if cfg.Backups != nil {
		mux.Handle("POST "+volumebackup.BackupPath, writingErrors(cfg.Backups, log))
		mux.Handle("POST "+volumebackup.RestorePath, writingErrors(cfg.Backups, log))
	}
	if cfg.ImageSettings != nil {
		mux.Handle("POST "+holtapi.AgentPathImageSettings, writingErrors(cfg.serveImageSettings, log))
	}
	if cfg.Probes != nil {
		mux.Handle("GET /metrics/probes", cfg.Probes)
	}
	if cfg.Stats != nil {
		mux.Handle("GET /stats/summary", cfg.Stats)
		mux.Handle("GET /stats/sample", cfg.Stats)
		mux.Handle("GET /stats/endpoints", cfg.Stats)
		mux.Handle("POST /stats/activity", cfg.Stats)
		mux.Handle("POST /stats/check", cfg.Stats)
		mux.Handle("GET /metrics/resource", cfg.Stats)
		mux.Handle("GET /metrics/cadvisor", cfg.Stats)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, apierrors.NewGenericServerResponse(http.StatusNotFound, r.Method, nodeProxyResource, r.URL.Path, "", 0, false), log)
	})
	return &guardedMux{cfg: cfg, mux: mux, log: log}
}

// guardedMux authorizes each request before it routes it.
type guardedMux struct {
	cfg Config
	mux *http.ServeMux
	log *slog.Logger
}

func (g *guardedMux) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := authorize(g.cfg, r); err != nil {
		writeError(w, err, g.log)
		return
	}
	g.mux.ServeHTTP(w, r)
}

// writeError answers with a Status object.
func writeError(w http.ResponseWriter, err error, log *slog.Logger) {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		status = apierrors.NewInternalError(err)
	}
	body := status.Status()
	body.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(body.Code))
	if err := json.NewEncoder(w).Encode(body); err != nil {
		log.Debug("cannot send an error response", "error", err)
	}
}

// writingErrors returns a handler that calls serve, and responds with its error if there is one.
func writingErrors(serve func(http.ResponseWriter, *http.Request) error, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := serve(w, r); err != nil {
			writeError(w, err, log)
		}
	})
}
