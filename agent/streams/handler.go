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
	"github.com/holt-project/holt/internal/contract/podlogs"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/sites/feed"
)

// nodePath stands for what errors are about.
var nodePath = schema.GroupResource{Resource: "nodes/proxy"}

// Source finds what runs on the node. Errors are the API's.
type Source interface {
	// ContainerLog gives the place of a container's log below the log folder, and a channel that is closed when
	// the container has ended and its log is whole.
	ContainerLog(namespace, pod, container string, previous bool) (path string, done <-chan struct{}, err error)
	// Container finds a container that runs.
	Container(ctx context.Context, namespace, pod, container string) (client.Container, error)
	// PodNetwork gives the address of a pod that runs, and the path of its network namespace: empty for the node's.
	PodNetwork(namespace, pod string) (addr netip.Addr, netns string, err error)
}

// Config of a handler. LogDir and Allow are required.
type Config struct {
	LogDir string
	// Metrics serves /metrics; nil serves none.
	Metrics http.Handler
	// Stats serves /stats/summary, /stats/sample, /metrics/resource and /metrics/cadvisor; nil serves none.
	Stats http.Handler
	// Probes serves /metrics/probes; nil serves none.
	Probes http.Handler
	// PodLogs serves the paths of package podlogs; it may be nil.
	PodLogs http.Handler
	// Sites serves feed.AgentPath; it may be nil.
	Sites http.HandlerFunc
	// Volumes serves the routes of holt volume; it may be nil. It returns an error only before it has answered.
	Volumes func(http.ResponseWriter, *http.Request) error
	// Pods lists the node's pods, and RunningPods the pods with a running container; nil means no pods.
	Pods, RunningPods func() []*corev1.Pod
	// Settings is the KubeletConfiguration that /configz shows.
	Settings map[string]any
	// Allow tells whether a request comes from a server of the cluster.
	Allow func(*http.Request) bool
	// AuthorizeToken returns the API's error unless the token may get this subresource of the node; nil admits no token.
	AuthorizeToken func(ctx context.Context, token, subresource string) error
}

// Handler serves what servers ask of a node.
func Handler(cfg Config, source Source, log *slog.Logger) http.Handler {
	private := http.NewServeMux()
	for _, list := range []*func() []*corev1.Pod{&cfg.Pods, &cfg.RunningPods} {
		if *list == nil {
			*list = func() []*corev1.Pod { return nil }
		}
	}
	reads := newLogReads(cfg, source)
	logs := &logHandler{cfg: cfg, source: source, reads: reads, log: log}
	private.Handle("GET /logs/{namespace}/{pod}/{container}", logs)
	private.Handle("GET /containerLogs/{namespace}/{pod}/{container}", logs)
	private.Handle("GET /logs/", &logFolder{dir: cfg.LogDir, log: log})
	private.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if _, err := w.Write([]byte("ok")); err != nil {
			log.Debug("answer to a health check", "error", err)
		}
	})
	handleDocuments(private, cfg, log)
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		private.Handle(method+" /exec/{namespace}/{pod}/{container}", &remoteHandler{source: source, log: log})
		private.Handle(method+" /attach/{namespace}/{pod}/{container}", &remoteHandler{source: source, log: log, attach: true, reads: reads})
		private.Handle(method+" /portForward/{namespace}/{pod}", &forwardHandler{source: source, log: log})
	}
	private.Handle("GET /dial/{namespace}/{pod}/{port}", &dialHandler{source: source, log: log})
	if cfg.Metrics != nil {
		private.Handle("GET /metrics", cfg.Metrics)
	}
	if cfg.PodLogs != nil {
		private.Handle(podlogs.Prefix, cfg.PodLogs)
	}
	if cfg.Sites != nil {
		private.Handle("GET "+feed.AgentPath, cfg.Sites)
	}
	if cfg.Volumes != nil {
		private.HandleFunc(transfer.Prefix+"{kind}/{name}/{operation}", func(w http.ResponseWriter, r *http.Request) {
			if err := cfg.Volumes(w, r); err != nil {
				writeError(w, err, log)
			}
		})
	}
	if cfg.Probes != nil {
		private.Handle("GET /metrics/probes", cfg.Probes)
	}
	if cfg.Stats != nil {
		private.Handle("GET /stats/summary", cfg.Stats)
		private.Handle("GET /stats/sample", cfg.Stats)
		private.Handle("GET /metrics/resource", cfg.Stats)
		private.Handle("GET /metrics/cadvisor", cfg.Stats)
	}
	private.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, apierrors.NewGenericServerResponse(http.StatusNotFound, r.Method, nodePath, r.URL.Path, "", 0, false), log)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := authorize(cfg, r); err != nil {
			writeError(w, err, log)
		} else {
			private.ServeHTTP(w, r)
		}
	})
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
		log.Debug("answer with an error", "error", err)
	}
}
