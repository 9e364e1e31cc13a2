package volumes

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/restic/restictest"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
	table "github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/forward"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type pvc = corev1.PersistentVolumeClaim

// The users. A tenant may do everything in the namespace default, and a viewer may list there.
const (
	clusterAdmin = "admin"
	tenant       = "tenant"
	viewer       = "viewer"
	userHeader   = "Test-User"
)

// world is a leader with the nodes n1 and n2. Its loops do not run, so a test calls their steps.
type world struct {
	*term
	t        *testing.T
	cluster  *ct.Cluster
	api      *httptest.Server
	agents   *httptest.Server
	ring     atomic.Pointer[encryption.Ring]
	deposed  atomic.Bool
	restores atomic.Int32
	// withRestic makes the agents save dump with restic. Otherwise they upload a made-up snapshot to a made-up repository.
	withRestic bool
	dump       string
	// agentsAreOld makes the agents report failures as v0.4.0 does.
	agentsAreOld bool
	// duringJob, if set, is called before an agent does its work. An error becomes the job's failure.
	duringJob func(ctx context.Context, repository volumebackup.Repository) error
}

func newWorld(t *testing.T) *world { return newWorldAt(t, s3.Config{}, "") }

// newWorldAt uses a new directory if address is empty. It makes the test a parallel one.
func newWorldAt(t *testing.T, store s3.Config, address string) *world {
	restictest.Require(t)
	t.Parallel()
	if address == "" {
		address = t.TempDir()
	}
	files, err := location.Open(store, address)
	testkit.Must(t, err)
	ring, err := encryption.NewRing(time.Now())
	testkit.Must(t, err)
	w := &world{t: t, cluster: ct.New(t)}
	w.ring.Store(&ring)
	w.cluster.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: volumebackup.SettingsNamespace}})
	w.cluster.Put(ct.Node("n1", 10, time.Now()))
	w.cluster.Put(ct.Node("n2", 10, time.Now()))
	w.agents = httptest.NewServer(http.HandlerFunc(w.serveAgent))
	t.Cleanup(w.agents.Close)
	service := New(Config{
		Name: "s1", Address: address, Location: files, Interval: time.Hour, Restic: restic.Runner{TempDir: t.TempDir()},
		Keys: func() encryption.Ring { return *w.ring.Load() }, State: w.cluster.Store, Agents: w, Authz: w,
		Linearize: func(context.Context) error { return nil },
		SaveState: func(context.Context) error { return nil },
		Kinds:     kinds.Builtin(),
		Leader:    func() (string, string, bool) { return "", "", !w.deposed.Load() },
		Log:       slog.New(slog.DiscardHandler),
	})
	w.api = serveAPI(t, service, nil)
	service.URL = w.api.URL
	w.beginTerm(service)
	testkit.Must(t, w.refresh(t.Context()))
	return w
}

func (w *world) beginTerm(service *Service) {
	w.term = newTerm(w.t.Context(), service, w.cluster.Writer)
	service.term.Store(w.term)
}

// leaderAt is the address of the leader, and is empty on the leader itself.
type leaderAt string

func (l leaderAt) Leader() (name, address string, self bool) { return "s1", string(l), l == "" }

func (leaderAt) LeaderOverdue(time.Time) error { return errLeaderChanged }

// serveAPI serves the routes as the leader, or as its follower if leader is not nil. It takes a request without a user for
// one of another server.
func serveAPI(t *testing.T, service *Service, leader *httptest.Server) *httptest.Server {
	forwarder := &forward.Forwarder{Leadership: leaderAt(""), Log: service.Log}
	if leader != nil {
		forwarder.Leadership = leaderAt(leader.Listener.Addr().String())
		forwarder.Transport = leader.Client().Transport
	}
	mux := http.NewServeMux()
	for path, handler := range service.Routes() {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			user := auth.User{Name: cmp.Or(r.Header.Get(userHeader), forward.CallerOf(r.Header).User.Name, clusterAdmin)}
			if strings.HasPrefix(user.Name, "system:node:") {
				user.Groups = []string{auth.NodesGroup}
			}
			forwarder.Serve(w, r, forward.Call{Route: table.All.Find(r.Method, path), Handler: handler, Caller: forward.Caller{User: user}})
		})
	}
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	return server
}

func (w *world) Authorize(_ context.Context, a auth.Attributes) (bool, string) {
	inNamespace := a.User.Name == tenant || a.User.Name == viewer && a.Verb == "list" && a.Resource != "secrets"
	return a.User.Name == clusterAdmin || inNamespace && a.Namespace == "default", ""
}

func (w *world) Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error) {
	base, err := url.Parse(w.agents.URL + "/" + node.Name)
	return base, w.agents.Client().Transport, err
}

func (w *world) serveAgent(out http.ResponseWriter, r *http.Request) {
	node, _, _ := strings.Cut(r.URL.Path[1:], "/")
	body, _ := io.ReadAll(r.Body) // an incomplete job does not decode
	var result volumebackup.Result
	var err error
	if strings.HasSuffix(r.URL.Path, volumebackup.RestorePath) {
		err = w.runRestore(r.Context(), body)
	} else {
		result, err = w.runBackup(r.Context(), "system:node:"+node, body)
	}
	update := volumebackup.Update{Result: &result}
	if err != nil {
		failure := &volumebackup.Failure{Cause: causeOf(err), Message: err.Error(), Output: failureOf(err).output, OutputIsSeparate: !w.agentsAreOld}
		update = volumebackup.Update{Failure: failure}
	}
	json.NewEncoder(out).Encode(update)
}

func (w *world) runRestore(ctx context.Context, body []byte) error {
	w.restores.Add(1)
	var job volumebackup.RestoreJob
	if err := json.Unmarshal(body, &job); err != nil || w.duringJob == nil {
		return err
	}
	return w.duringJob(ctx, job.Repository)
}

func (w *world) runBackup(ctx context.Context, user string, body []byte) (result volumebackup.Result, err error) {
	var job volumebackup.BackupJob
	if err := json.Unmarshal(body, &job); err != nil {
		return result, err
	}
	for _, source := range job.Sources {
		if w.duringJob != nil {
			if err := w.duringJob(ctx, source.Repository); err != nil {
				return result, err
			}
		}
		snapshot, err := w.upload(ctx, user, source.Repository)
		if err != nil {
			return result, err
		}
		name := source.Volume.Name
		result.Saved = append(result.Saved, volumebackup.Saved{Volume: name, StoredWith: name, Snapshot: snapshot, Bytes: 100, Dump: w.withRestic})
	}
	return result, nil
}

func hash(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

func (w *world) upload(ctx context.Context, user string, repository volumebackup.Repository) (snapshot string, err error) {
	if !w.withRestic {
		content := rand.Text()
		for _, kind := range []string{"data", "snapshots"} {
			if code, _ := w.call(user, "POST", repository.URL+"/"+kind+"/"+hash(content), content); code != http.StatusOK {
				return "", fmt.Errorf("an upload has got the status %d", code)
			}
		}
		return hash(content), nil
	}
	session, err := url.Parse(repository.URL)
	if err != nil {
		return "", err
	}
	proxy := &httputil.ReverseProxy{Transport: w.api.Client().Transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(session)
		r.Out.Header.Set(userHeader, user)
	}}
	summary, err := w.Restic.Run(ctx, restic.Command{Args: []string{"backup", "--stdin", "--stdin-filename=" + volumebackup.DumpName},
		Repository: proxy, Credentials: restic.Credentials{Password: repository.Password, Key: repository.Key}, Stdin: strings.NewReader(w.dump)})
	return summary.Snapshot, err
}

// call returns the status 0 if the request has failed.
func (w *world) call(user, method, target, body string) (code int, response string) {
	r, err := http.NewRequestWithContext(w.t.Context(), method, target, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set(userHeader, user)
	answer, err := w.api.Client().Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // the callers check the text
	return answer.StatusCode, string(text)
}

// ask calls a route of holt volume for the namespace default. It returns the body, or the error that the user would see.
func (w *world) ask(user, path, query string) (string, error) {
	code, body := w.call(user, table.All.At(path)[0].Method, w.api.URL+path+"?namespace=default&"+query, "")
	if code != http.StatusOK || strings.Contains(body, `"error":`) {
		return "", errors.New(body)
	}
	return body, nil
}

func (w *world) listAs(user, claim string) []holtapi.VolumeBackup {
	w.t.Helper()
	body, err := w.ask(user, holtapi.PathVolumeBackups, "claim="+claim)
	testkit.Must(w.t, err)
	var claims []holtapi.BackedUpClaim
	testkit.Must(w.t, json.Unmarshal([]byte(body), &claims))
	if len(claims) == 0 {
		return nil
	}
	return claims[0].Backups
}

// addClaim binds a claim to a new local volume with the same name.
func (w *world) addClaim(name, node string, annotations map[string]string) {
	claim := &pvc{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: annotations}}
	claim.Spec.VolumeName = name
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	w.cluster.Create(claim)
	ct.EditStatus(w.cluster, name, func(c *pvc) { c.Status.Phase = corev1.ClaimBound })
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	pv.Annotations = map[string]string{localvolume.ProvisionedBy: localvolume.Provisioner, localvolume.NodeAnnotation: node}
	pv.Spec.Local = &corev1.LocalVolumeSource{Path: "/data/" + name}
	pv.Spec.ClaimRef = volumeutil.Reference(w.claim(name))
	w.cluster.Put(pv)
	if w.withRestic {
		return
	}
	files := w.store.Repository(name).Files
	testkit.Must(w.t, files.Write(w.t.Context(), "config", []byte("config")))
	testkit.Must(w.t, files.Write(w.t.Context(), "keys/"+hash("key"), []byte("key")))
	testkit.Must(w.t, w.recordKey(w.t.Context(), name, w.Keys().Primary(), hash("key")))
}

func (w *world) addPod(name string, claims ...string) {
	pod := ct.Pod(name, nil)
	pod.Spec.NodeName = "n1"
	for _, claim := range claims {
		source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: claim, VolumeSource: source})
	}
	w.cluster.Create(pod)
}

func (w *world) claim(name string) *pvc { return ct.Get[*pvc](w.cluster, name) }

func (w *world) annotate(name string, annotations map[string]string) {
	ct.Edit(w.cluster, name, func(c *pvc) {
		for key, value := range annotations {
			metav1.SetMetaDataAnnotation(&c.ObjectMeta, key, value)
		}
	})
}

func (w *world) deleteClaim(name string) {
	ct.Edit(w.cluster, name, func(c *pvc) { c.Finalizers = nil })
	w.cluster.Remove(w.claim(name))
}

// pass does what the main loop does once, and waits for the work that this starts.
func (w *world) pass() {
	if w.usable() == nil {
		w.startRestores(w.t.Context())
		w.startBackups(w.t.Context(), w.State.View())
		w.noteDeletedNamespaces(w.State.View())
	}
	w.workers.Wait()
	w.publish(w.t.Context())
}

func (w *world) tryBackup(name string) (catalog.Backup, error) {
	return w.backUpNow(w.t.Context(), "default", name, func(volumebackup.Progress) {})
}

func (w *world) mustBackUp(name string) catalog.Backup {
	w.t.Helper()
	backup, err := w.tryBackup(name)
	testkit.Must(w.t, err)
	return backup
}

func requestFor(backup catalog.Backup) volumebackup.Restore {
	return volumebackup.Restore{Backup: backup.ID, Volume: backup.Volumes[0].Name}
}

func (w *world) contents() *catalog.Contents { return w.store.Catalog.Contents() }

func (w *world) status(name string) volumebackup.Status { return volumebackup.StatusOf(w.claim(name)) }

func (w *world) clusterProblem() string {
	w.publish(w.t.Context())
	settings, _ := settingsIn(w.State.View())
	return settings.Problem
}

// expectState checks the verdict that holt status shows.
func (w *world) expectState(name string, state volumebackup.State, reason string) {
	w.t.Helper()
	v := w.State.View()
	settings, _ := settingsIn(v)
	got := volumebackup.Judge(w.claim(name), volumeOf(v, w.claim(name)), settings, time.Now())
	if got.State != state || !strings.Contains(got.Reason, reason) {
		w.t.Errorf("PVC %s is %s (%s), want %s (%s)", name, got.State, got.Reason, state, reason)
	}
}

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

// files returns the sizes of all files in the location.
func (w *world) files() map[string]int64 {
	listed, err := w.Location.List(w.t.Context())
	testkit.Must(w.t, err)
	sizes := map[string]int64{}
	for _, f := range listed {
		sizes[f.Key] = f.Size
	}
	return sizes
}

func (w *world) expectFiles(want map[string]int64) {
	w.t.Helper()
	if got := w.files(); !maps.Equal(got, want) {
		w.t.Errorf("the location has changed from %v to %v", want, got)
	}
}
