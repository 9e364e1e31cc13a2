package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// TestClientsOfServersThatAreKilled runs client-go's informers and leader election, one of each for each server and one
// that takes any server, as behind a load balancer, while every server in turn loses its power.
func TestClientsOfServersThatAreKilled(t *testing.T) {
	sideBySide(t, medium)
	c := ownCluster(t, usual)
	const namespace = "client-go"
	testkit.Must(t, c.NewNamespace(within(t, bound), namespace))
	clients := map[string]kubernetes.Interface{"any": clientGo(t, c, c.Servers())}
	for _, server := range c.Servers() {
		clients[server.Name] = clientGo(t, c, []localcluster.Host{server})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	followers := map[string]*follower{}
	election := &election{}
	for name, client := range clients {
		followers[name] = follow(ctx, t, &running, client, namespace)
		running.Go(func() { election.join(ctx, client, namespace, name) })
	}
	writes := newCounters(clients["any"], namespace)
	running.Go(func() { writes.run(ctx) })
	for _, server := range c.Servers() {
		testkit.Must(t, writes.awaitMore(within(t, bound), 100))
		testkit.Must(t, election.awaitLeader(within(t, bound)))
		testkit.Must(t, c.Local.Kill(within(t, bound), server.Name))
		testkit.Must(t, writes.awaitMore(within(t, bound), 100))
		testkit.Must(t, c.Local.Start(within(t, bound), server.Name))
		_, err := c.AwaitSameState(within(t, bound))
		testkit.Must(t, err)
	}
	writes.stop()

	list, err := clients["any"].CoreV1().ConfigMaps(namespace).List(within(t, bound), metav1.ListOptions{})
	testkit.Must(t, err)
	want := map[string]string{}
	for _, m := range list.Items {
		want[m.Name] = m.ResourceVersion
	}
	for name, f := range followers {
		if err := harness.Await(within(t, bound), "the cache through "+name+" is right", func(context.Context) error {
			if diff := cmp.Diff(want, f.cached()); diff != "" {
				return fmt.Errorf("the servers' list and the cache (-list +cache):\n%s", diff)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
		for _, mistake := range f.mistakes() {
			t.Errorf("the informer through %s: %s", name, mistake)
		}
	}
	if terms, both := election.outcome(); both || terms == 0 {
		t.Errorf("%d terms of leaders; two at a time: %v", terms, both)
	} else {
		t.Logf("%d terms of leaders", terms)
	}
}

// clientGo is a client that dials the first of the servers that accepts, whatever it is told.
func clientGo(t *testing.T, c *harness.Cluster, servers []localcluster.Host) kubernetes.Interface {
	t.Helper()
	identity := c.Identity()
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		var failures error
		for _, s := range servers {
			dialer := net.Dialer{Timeout: time.Second}
			conn, err := dialer.DialContext(ctx, network, net.JoinHostPort(s.Address, "6443"))
			if err == nil {
				return conn, nil
			}
			failures = errors.Join(failures, err)
		}
		return nil, failures
	}
	tls, err := rest.TLSConfigFor(&rest.Config{
		TLSClientConfig: rest.TLSClientConfig{CertData: identity.CertPEM, KeyData: identity.KeyPEM, CAData: identity.AuthorityPEM},
	})
	testkit.Must(t, err)
	// With its own pings, client-go takes 45 s to give up a host without power.
	transport := &http.Transport{DialContext: dial, TLSClientConfig: tls, TLSHandshakeTimeout: 10 * time.Second, ForceAttemptHTTP2: true,
		HTTP2: &http.HTTP2Config{SendPingTimeout: 2 * time.Second, PingTimeout: 2 * time.Second}}
	t.Cleanup(transport.CloseIdleConnections)
	client, err := kubernetes.NewForConfig(&rest.Config{Host: "https://kubernetes.default.svc", Transport: transport, QPS: -1})
	testkit.Must(t, err)
	return client
}

// follower is an informer of ConfigMaps, and what was wrong with the events that it gave.
type follower struct {
	informer cache.SharedIndexInformer

	mu    sync.Mutex // guards what follows
	last  map[string]int64
	wrong []string
}

// follow starts an informer that ends with ctx.
func follow(ctx context.Context, t *testing.T, running *sync.WaitGroup, client kubernetes.Interface, namespace string) *follower {
	t.Helper()
	factory := informers.NewSharedInformerFactoryWithOptions(client, 0, informers.WithNamespace(namespace))
	f := &follower{informer: factory.Core().V1().ConfigMaps().Informer(), last: map[string]int64{}}
	_, err := f.informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { f.see(o) },
		UpdateFunc: func(_, o any) { f.see(o) },
	})
	testkit.Must(t, err)
	running.Go(func() { f.informer.Run(ctx.Done()) })
	return f
}

// see notes an object that is older than what was seen of it before.
func (f *follower) see(o any) {
	m, ok := o.(*corev1.ConfigMap)
	if !ok {
		return
	}
	revision, err := strconv.ParseInt(m.ResourceVersion, 10, 64)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil || revision < f.last[m.Name] {
		f.wrong = append(f.wrong, fmt.Sprintf("%s went from revision %d to %q", m.Name, f.last[m.Name], m.ResourceVersion))
	}
	f.last[m.Name] = revision
}

func (f *follower) mistakes() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.wrong
}

// cached are the names and revisions of what the informer has.
func (f *follower) cached() map[string]string {
	got := map[string]string{}
	for _, o := range f.informer.GetStore().List() {
		if m, ok := o.(*corev1.ConfigMap); ok {
			got[m.Name] = m.ResourceVersion
		}
	}
	return got
}

// counters is a writer that creates, counts up and deletes a few ConfigMaps, again and again.
type counters struct {
	client    kubernetes.Interface
	namespace string
	stopped   chan struct{}
	ended     chan struct{}

	mu    sync.Mutex // guards what follows
	acked int
	last  error
}

func newCounters(client kubernetes.Interface, namespace string) *counters {
	return &counters{client: client, namespace: namespace, stopped: make(chan struct{}), ended: make(chan struct{})}
}

// How many counters writes, and how often each is written before it is deleted.
const (
	counted = 10
	rounds  = 5
)

func (w *counters) run(ctx context.Context) {
	defer close(w.ended)
	for i := 0; ctx.Err() == nil; i++ {
		select {
		case <-w.stopped:
			return
		default:
		}
		err := w.write(ctx, "counter-"+strconv.Itoa(i%counted), i/counted)
		w.mu.Lock()
		if err == nil {
			w.acked++
		} else {
			w.last = err
		}
		w.mu.Unlock()
		harness.Sleep(ctx, 5*time.Millisecond) // leaves the processors to the other tests
	}
}

// write brings one forward: made, updated, and deleted in the last round of its life.
func (w *counters) write(ctx context.Context, name string, round int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	api := w.client.CoreV1().ConfigMaps(w.namespace)
	m := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Data:       map[string]string{"round": strconv.Itoa(round)},
	}
	if round%rounds == rounds-1 {
		return api.Delete(ctx, name, metav1.DeleteOptions{})
	}
	if _, err := api.Update(ctx, m, metav1.UpdateOptions{}); err == nil {
		return nil
	}
	_, err := api.Create(ctx, m, metav1.CreateOptions{})
	return err
}

// awaitMore waits for n more acknowledged writes.
func (w *counters) awaitMore(ctx context.Context, n int) error {
	count := func() (int, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.acked, w.last
	}
	before, _ := count()
	return harness.Await(ctx, "there are more writes", func(context.Context) error {
		if now, last := count(); now < before+n {
			return fmt.Errorf("%d more were acknowledged; last error: %w", now-before, last)
		}
		return nil
	})
}

func (w *counters) stop() {
	close(w.stopped)
	<-w.ended
}

// election is who believes to lead.
type election struct {
	mu      sync.Mutex // guards what follows
	leading map[string]bool
	terms   int
	both    bool
}

// join takes part until ctx ends; who has lost its term is a candidate again.
func (e *election) join(ctx context.Context, client kubernetes.Interface, namespace, name string) {
	lock := &resourcelock.LeaseLock{
		LeaseMeta: metav1.ObjectMeta{Namespace: namespace, Name: "leader"}, Client: client.CoordinationV1(),
		LockConfig: resourcelock.ResourceLockConfig{Identity: name},
	}
	var terms sync.WaitGroup
	defer terms.Wait()
	for ctx.Err() == nil {
		leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
			Lock: lock, LeaseDuration: 6 * time.Second, RenewDeadline: 3 * time.Second, RetryPeriod: 500 * time.Millisecond,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(ctx context.Context) { terms.Go(func() { e.lead(ctx, name) }) },
				OnStoppedLeading: func() {},
			},
		})
	}
}

// lead is a term: client-go ends its context before another may begin.
func (e *election) lead(ctx context.Context, name string) {
	e.mu.Lock()
	if e.leading == nil {
		e.leading = map[string]bool{}
	}
	e.leading[name] = true
	e.terms++
	e.both = e.both || len(e.leading) > 1
	e.mu.Unlock()
	<-ctx.Done()
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.leading, name)
}

func (e *election) awaitLeader(ctx context.Context) error {
	return harness.Await(ctx, "a client leads", func(context.Context) error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if len(e.leading) == 0 {
			return errors.New("none does")
		}
		return nil
	})
}

// outcome is how many terms there were, and whether two clients ever led at a time.
func (e *election) outcome() (terms int, both bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.terms, e.both
}
