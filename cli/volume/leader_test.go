package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
)

const dataSize = 32 << 20

// startServer runs a real server without nodes until the test finishes.
func startServer(t *testing.T) *client.Client {
	c := server.Config{Name: "one", DataDir: t.TempDir() + "/data", MinVoters: 1, NoSites: true,
		Bind: testkit.OwnLoopback(), Port: 16443, GossipPort: 17946,
		HeartbeatTimeout: server.DefaultHeartbeatTimeout, ElectionTimeout: server.DefaultElectionTimeout, Log: slog.New(slog.DiscardHandler),
		ClusterCIDR: netip.MustParsePrefix(server.DefaultClusterCIDR), ServiceCIDR: netip.MustParsePrefix(server.DefaultServiceCIDR)}
	var running sync.WaitGroup
	started := make(chan error, 2)
	c.Ready = func() { started <- nil }
	running.Go(func() { started <- errors.Join(server.Run(t.Context(), c), errors.New("the server has stopped")) })
	t.Cleanup(running.Wait)
	testkit.Must(t, <-started)
	api, err := kubeconfig.Connect(t.Context(), c.DataDir+"/admin.kubeconfig", "test")
	testkit.Must(t, err)
	t.Cleanup(api.Close)
	return api
}

// scene is one test's part of a real server: a namespace and a volume, both called name. Its commands go through a proxy
// that answers for the nodes a, b and c, and for their agents.
type scene struct {
	Cluster
	t    *testing.T
	real *client.Client
	name string

	mu      sync.Mutex
	reports map[string]volumedata.Report // a node without an entry has an agent that does not report
	down    string                       // a node that is not Ready
	denied  bool                         // whether listing nodes is forbidden
	public  bool                         // whether the nodes have public addresses
	notes   strings.Builder
	asked   []string // the requests to agents, as NODE/OPERATION
	writes  int
	// lastWrite is the number of the write after which the proxy rejects every request, or 0.
	lastWrite int
	// intercept answers in place of the server, unless it returns nil twice. It may be nil.
	intercept func(r *http.Request, body []byte) (any, error)
}

var sceneCount atomic.Int32

func newScene(t *testing.T, api *client.Client) *scene {
	s := &scene{t: t, real: api, name: fmt.Sprint("v", sceneCount.Add(1)), reports: map[string]volumedata.Report{"a": {}, "b": {}, "c": {}}}
	proxy := httptest.NewUnstartedServer(s)
	proxy.EnableHTTP2 = true
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	proxied, err := client.New([]string{proxy.URL}, proxy.Client().Transport.(*http.Transport).TLSClientConfig, "test")
	testkit.Must(t, err)
	s.Cluster = Cluster{API: proxied, Note: func(line string) { s.locked(func() { s.notes.WriteString(line + "\n") }) }}
	testkit.Must(t, api.Create(t.Context(), namespaces, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.name}}))
	return s
}

func (s *scene) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *scene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	answer, err := s.answer(r)
	if err != nil {
		status := apierrors.NewInternalError(err).ErrStatus
		if statusErr, ok := errors.AsType[*apierrors.StatusError](err); ok {
			status = statusErr.ErrStatus
		}
		status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
		w.WriteHeader(int(status.Code))
		answer = status
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func (s *scene) answer(r *http.Request) (any, error) {
	if s.lastWrite > 0 && s.writes >= s.lastWrite {
		return nil, apierrors.NewInvalid(corev1.SchemeGroupVersion.WithKind("Test").GroupKind(), "interrupted", nil) // is never retried
	}
	if r.Method != http.MethodGet && !r.URL.Query().Has("dryRun") {
		s.writes++
	}
	rest, isAboutNodes := strings.CutPrefix(r.URL.Path, "/api/v1/nodes")
	node, route, _ := strings.Cut(strings.TrimPrefix(rest, "/"), "/")
	switch {
	case !isAboutNodes:
	case route != "":
		s.asked = append(s.asked, node+"/"+path.Base(route))
		return struct{}{}, nil
	case node != "":
		return s.node(node), nil
	case s.denied:
		return nil, apierrors.NewForbidden(nodes.GroupResource(), "", errors.New("denied"))
	default:
		return corev1.NodeList{Items: []corev1.Node{s.node("a"), s.node("b"), s.node("c")}}, nil
	}
	request := client.Request{Method: r.Method, Path: r.URL.Path, Query: r.URL.RawQuery, ContentType: r.Header.Get("Content-Type")}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if s.intercept != nil {
		if answer, err := s.intercept(r, body); answer != nil || err != nil {
			return answer, err
		}
	}
	if len(body) > 0 {
		request.Body = body
	}
	var answer json.RawMessage
	err = s.real.Do(r.Context(), request, &answer)
	return answer, err
}

func (s *scene) node(name string) corev1.Node {
	node := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{
		copies.OfferAnnotation: `{"bytes": 1000000000000}`, localvolume.PathAnnotation: "/" + name}}}
	if report, reported := s.reports[name]; reported {
		node.Annotations[volumedata.ReportAnnotation] = report.Encode()
	}
	if s.public {
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: fmt.Sprint("203.0.113.", name[0])}}
	}
	if name != s.down {
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
	}
	return node
}

// data returns the scene's volume as a node reports it. It has belonged to the claim "data".
func (s *scene) data(class string) volumedata.Data {
	data := volumedata.Data{Volume: s.name, Kind: transfer.Directory,
		Label: volumedata.Label{Namespace: s.name, Claim: "data", Class: class, Bytes: dataSize}}
	if class != localvolume.Class {
		data.Kind = transfer.Image
		data.Image = &volumedata.Image{ID: 1, Size: dataSize, Capacity: dataSize, FSType: "ext4", Replica: class == copies.ReplicatedClass}
	}
	return data
}

func trashed(data volumedata.Data) volumedata.Data {
	data.Deleted = time.Now()
	data.Expires = data.Deleted.Add(time.Hour)
	return data
}

// report replaces a node's report with one that lists this data.
func (s *scene) report(node string, data ...volumedata.Data) {
	s.locked(func() { s.reports[node] = volumedata.Report{Data: data} })
}

func (s *scene) lose(node string) {
	s.locked(func() { s.reports[node] = volumedata.Report{Missing: []string{s.name}} })
}

// use binds the claim "data" to the data on these nodes, and then forgets what that took.
func (s *scene) use(data volumedata.Data, on ...string) {
	s.t.Helper()
	for _, node := range on {
		s.report(node, data)
	}
	testkit.Must(s.t, s.adopt(Adoption{Volume: data.Volume}))
	s.locked(func() {
		for node := range maps.Keys(s.reports) {
			s.reports[node] = volumedata.Report{}
		}
		s.asked = nil
		s.writes = 0
	})
}

// useOther binds the claim "data" to another volume on node c, and returns that volume's name.
func (s *scene) useOther() string {
	other := s.data(localvolume.Class)
	other.Volume += "-other"
	s.use(other, "c")
	return other.Volume
}

// adopt adopts into the claim "data". The volume defaults to the scene's.
func (s *scene) adopt(o Adoption) error {
	if o.Volume == "" {
		o.Volume = s.name
	}
	o.Namespace = s.name
	o.Claim = "data"
	return s.Adopt(s.context(), o)
}

func (s *scene) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	s.t.Cleanup(cancel)
	return ctx
}

// follow runs a holt volume adopt as it is printed.
func (s *scene) follow(command string) {
	s.t.Helper()
	arguments, isAdopt := strings.CutPrefix(command, "holt volume adopt ")
	if !isAdopt {
		s.t.Fatalf("the command is %q", command)
	}
	words := strings.Fields(arguments)
	valueOf := func(flag string) string {
		if i := slices.Index(words, flag); i >= 0 {
			return words[i+1]
		}
		return ""
	}
	o := Adoption{Volume: words[0], Namespace: valueOf("-n"), Node: valueOf("--node"), Replace: slices.Contains(words, "--replace")}
	if o.Namespace != "" {
		o.Claim = words[1]
	}
	if err := s.Adopt(s.context(), o); err != nil {
		s.t.Fatalf("%s: %v", command, err)
	}
}

// row returns the row of the scene's volume that has this health.
func (s *scene) row(health copies.Health) Row {
	s.t.Helper()
	rows, err := s.List(s.context(), "")
	testkit.Must(s.t, err)
	rows = slices.DeleteFunc(rows, func(r Row) bool { return r.Volume != s.name })
	i := slices.IndexFunc(rows, func(r Row) bool { return r.Health == health })
	if i < 0 {
		s.t.Fatalf("no row is %s: %+v", health, rows)
	}
	return rows[i]
}

func (s *scene) stored(name string) stored {
	s.t.Helper()
	v, err := Cluster{API: s.real}.lookUp(s.context(), name)
	testkit.Must(s.t, err)
	return v
}

func (s *scene) boundClaim() *corev1.PersistentVolumeClaim {
	s.t.Helper()
	claim, err := Cluster{API: s.real}.claim(s.context(), s.name, "data")
	testkit.Must(s.t, err)
	return claim
}

// wantBound checks that the adoption is complete, and that the volume is on these nodes.
func (s *scene) wantBound(on ...string) {
	s.t.Helper()
	claim := s.boundClaim()
	v := s.stored(s.name)
	if claim.Status.Phase != corev1.ClaimBound || claim.Spec.VolumeName != s.name || v.pv == nil || v.pv.Spec.ClaimRef.UID != claim.UID {
		s.t.Fatalf("the claim is %+v, and the volume is %+v", claim, v.pv)
	}
	if got := slices.Sorted(slices.Values(v.nodes())); !slices.Equal(got, on) || v.pv.Annotations[adoptingAnnotation] != "" {
		s.t.Errorf("the volume is on %v with the annotations %v, want it on %v", got, v.pv.Annotations, on)
	}
}

func (s *scene) wantPolicy(name string, want corev1.PersistentVolumeReclaimPolicy) {
	s.t.Helper()
	if pv := s.stored(name).pv; pv == nil || pv.DeletionTimestamp != nil || pv.Spec.PersistentVolumeReclaimPolicy != want {
		s.t.Errorf("want the policy %s for %+v", want, pv)
	}
}

// wantRejected checks the error of a command that must not have written anything.
func (s *scene) wantRejected(err error, message string) {
	s.t.Helper()
	s.locked(func() {
		if err == nil || !strings.Contains(err.Error(), message) || s.writes > 0 {
			s.t.Errorf("got the error %v after %d writes, want %q after none", err, s.writes, message)
		}
	})
}

// release deletes the claim, and waits until its volume is Released.
func (s *scene) release() {
	s.t.Helper()
	testkit.Must(s.t, Cluster{API: s.real}.changeVolume(s.context(), s.name, func(pv *corev1.PersistentVolume) error {
		pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
		return nil
	}))
	testkit.Must(s.t, s.real.Delete(s.context(), claims, s.name, "data", metav1.DeleteOptions{}))
	testkit.Await(s.t, "the volume is Released", func() bool { return s.stored(s.name).pv.Status.Phase == corev1.VolumeReleased })
}

// pendingClaim creates the claim "data" as a StatefulSet does.
func (s *scene) pendingClaim(change func(*corev1.PersistentVolumeClaimSpec)) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: s.name, Name: "data"}}
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = storage(dataSize)
	change(&claim.Spec)
	testkit.Must(s.t, s.real.Create(s.context(), claims, claim))
}

// runScenes runs each test with its own scene of one server.
func runScenes(t *testing.T, tests map[string]func(*scene)) {
	api := startServer(t)
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		t.Run(name, func(t *testing.T) { tests[name](newScene(t, api)) })
	}
}

// decorateClaim gives the claim "data" a label and an annotation.
func (s *scene) decorateClaim() {
	const patch = `{"metadata": {"labels": {"app": "db"}, "annotations": {"team": "shop"}}}`
	testkit.Must(s.t, s.real.Patch(s.context(), claims, s.name, "data", "", types.MergePatchType, []byte(patch), &corev1.PersistentVolumeClaim{}))
}

// wantDecorated checks that the claim has kept what decorateClaim gave it, and that no saved claim is left.
func (s *scene) wantDecorated() {
	s.t.Helper()
	claim := s.boundClaim()
	if claim.Labels["app"] != "db" || claim.Annotations["team"] != "shop" {
		s.t.Errorf("the claim has the labels %v and the annotations %v", claim.Labels, claim.Annotations)
	}
	if saved, err := s.nextClaim(s.context(), s.name, "data"); saved != nil || err != nil {
		s.t.Errorf("got the saved claim %v and the error %v", saved, err)
	}
}
