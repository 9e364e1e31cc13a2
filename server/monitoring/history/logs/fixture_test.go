package logs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/monitoring/history/logs"
)

const shop = "app=ns/deployment/shop"

var quiet = slog.New(slog.DiscardHandler)

// cluster is a store, and nodes with real files and handlers, in virtual time.
type cluster struct {
	*testing.T
	cfg   logs.Config
	nodes map[string]*node
	// only is the one pod whose log the user may get. With nil the user may do everything.
	only atomic.Pointer[string]
}

type node struct {
	streams.Source
	*logstore.Store
	paths    nodepaths.Paths
	delay    atomic.Int64
	requests atomic.Int64
	answer   string // replaces the answer to a read or a dump
}

func resource[T any](name string) fsm.Resource {
	return fsm.Resource{Name: name, Decode: func(raw []byte) (fsm.Value, error) {
		v := any(new(T)).(fsm.Value)
		return v, json.Unmarshal(raw, v)
	}}
}

func inCluster(t *testing.T, nodes int, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t, nodes: map[string]*node{}}
		dir := t.TempDir()
		schema := fsm.NewSchema(nil, resource[corev1.Pod]("pods"), resource[corev1.Node]("nodes"), resource[corev1.Namespace]("namespaces"),
			resource[metav1.PartialObjectMetadata]("jobs.batch"), resource[corev1.ServiceAccount]("serviceaccounts"))
		c.cfg = logs.Config{Store: fsm.New(schema, 16), Authz: c, Linearize: func(context.Context) error { return nil },
			Agent: func(n *corev1.Node) (*url.URL, http.RoundTripper, error) {
				return &url.URL{Path: "/"}, c.nodes[n.Name], nil
			}}
		for i := range nodes {
			name := fmt.Sprint("n", i+1)
			paths := nodepaths.Paths{Logs: dir + "/" + name}
			c.nodes[name] = &node{paths: paths, Store: logstore.Open(paths.Logs+"/kept", paths, quiet)}
			c.create("nodes", &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}})
		}
		c.create("namespaces", namespace())
		time.Sleep(time.Minute)
		test(c)
	})
}

// pass lets virtual time pass.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func namespace() *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "ns"}}
}

func (c *cluster) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	only := c.only.Load()
	return only == nil || a.Verb == "get" && a.Resource == "pods" && a.Subresource == "log" && a.Namespace == "ns" && a.Name == *only, ""
}

func (n *node) RoundTrip(r *http.Request) (*http.Response, error) {
	n.requests.Add(1)
	// In virtual time, timers that have already expired run on their own goroutines but share one context of the race detector,
	// which can crash it. So a request without a delay gets no timer.
	if delay := time.Duration(n.delay.Load()); delay > 0 {
		sleep.For(r.Context(), delay)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	cfg := streams.Config{LogDir: n.paths.PodLogs(), Allow: func(*http.Request) bool { return true }}
	cfg.PodLogs = n.Handler(func() []podlogs.Pod { return nil })
	w := httptest.NewRecorder()
	if n.answer != "" && (r.URL.Path == podlogs.ReadPath || r.URL.Path == podlogs.DumpPath) {
		fmt.Fprint(w, n.answer)
	} else {
		streams.Handler(cfg, n, quiet).ServeHTTP(w, r)
	}
	return w.Result(), nil
}

// ContainerLog takes the node's first pod, whose containers have restarted once.
func (n *node) ContainerLog(_, _, container string, previous bool) (string, <-chan struct{}, error) {
	own, _ := n.paths.OwnLogs()
	if len(own) == 0 {
		return "", nil, apierrors.NewBadRequest("not started")
	}
	return own[0].Relative(container, map[bool]int{false: 1}[previous]), nil, nil
}

func (c *cluster) apply(verb fsm.Verb, resource string, v fsm.Value) {
	raw, err := json.Marshal(v)
	testkit.Must(c, err)
	data, err := fsm.Command{Ops: []fsm.Op{{Verb: verb, Resource: resource, Namespace: v.GetNamespace(), Name: v.GetName(), Raw: raw}}}.Encode()
	testkit.Must(c, err)
	results, err := c.cfg.Store.Apply(c.cfg.Store.View().Index()+1, data)
	testkit.Must(c, err)
	testkit.Must(c, results[0].Err)
}

func (c *cluster) create(resource string, v fsm.Value) {
	v.SetUID(types.UID(fmt.Sprint(c.cfg.Store.View().Index())))
	v.SetCreationTimestamp(metav1.Now().Rfc3339Copy())
	c.apply(fsm.Create, resource, v)
	v.SetResourceVersion(fmt.Sprint(c.cfg.Store.View().Revision()))
}

func owned(name, apiVersion, kind, owner string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "ns", Name: name, Labels: map[string]string{"pod-template-hash": "abc"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: apiVersion, Kind: kind, Name: owner, Controller: new(true)}}}
}

// pod starts a pod of the Deployment shop, which prints its name.
func (c *cluster) pod(name, node string) *corev1.Pod {
	return c.start(owned(name, "apps/v1", "ReplicaSet", "shop-abc"), node)
}

func (c *cluster) start(meta metav1.ObjectMeta, node string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: node},
		Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "main"}}}}
	c.create("pods", pod)
	c.print(pod, "main", 0, pod.Name)
	return pod
}

func (c *cluster) print(pod *corev1.Pod, container string, attempt int, text string) {
	time.Sleep(time.Millisecond)
	files := nodepaths.PodLog{Paths: c.nodes[pod.Spec.NodeName].paths, Namespace: "ns", Name: pod.Name, UID: string(pod.UID)}
	testkit.Must(c, files.Make(container))
	log, err := crilog.Open(files.File(container, attempt), 0)
	testkit.Must(c, err)
	log.Copy(strings.NewReader(text), crilog.Stdout)
	testkit.Must(c, log.Close())
}

func (c *cluster) delete(pod *corev1.Pod) {
	c.apply(fsm.Delete, "pods", pod)
	testkit.Must(c, c.nodes[pod.Spec.NodeName].Retire(podlogs.Of(pod)))
}

// client receives a stream.
type client struct {
	*httptest.ResponseRecorder
	t        *testing.T
	mu       sync.Mutex
	got      holtapi.LogBatch
	messages atomic.Int32
}

func (c *cluster) open(query string) *client {
	return c.openAs(logs.New(c.cfg), auth.User{Name: "ann"}, query)
}

func (c *cluster) openAs(handler *logs.Handler, user auth.User, query string) *client {
	w := &client{ResponseRecorder: httptest.NewRecorder(), t: c.T}
	go handler.Serve(w, httptest.NewRequestWithContext(c.Context(), http.MethodGet, holtapi.PathLogs+"?"+query, nil), user)
	synctest.Wait()
	return w
}

func (w *client) Write(message []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var b holtapi.LogBatch
	err := json.Unmarshal(message, &b)
	b.Lines = append(w.got.Lines, b.Lines...)
	b.Notes = append(w.got.Notes, b.Notes...)
	w.got = b
	w.messages.Add(1)
	return len(message), err
}

// after returns what has come since the last call, and wants exactly these notes in it.
func (w *client) after(d time.Duration, notes ...string) (got holtapi.LogBatch) {
	w.t.Helper()
	pass(d)
	w.mu.Lock()
	defer w.mu.Unlock()
	got = w.got
	w.got = holtapi.LogBatch{}
	ok := len(got.Notes) == len(notes)
	for _, note := range notes {
		ok = ok && strings.Contains(strings.Join(got.Notes, "\n"), note)
	}
	if !ok {
		w.t.Errorf("got the notes %q, want %q", got.Notes, notes)
	}
	return got
}

// want compares the texts of the next second. A star marks a deleted pod.
func (w *client) want(lines string, notes ...string) holtapi.LogBatch {
	w.t.Helper()
	got := w.after(time.Second, notes...)
	var texts []string
	for _, l := range got.Lines {
		texts = append(texts, l.Text+map[bool]string{true: "*"}[l.Deleted])
	}
	if strings.Join(texts, " ") != lines {
		w.t.Errorf("got the lines %.40q, want %q", texts, lines)
	}
	return got
}
