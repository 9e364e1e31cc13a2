package rollout

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/upgrade"
)

// cluster has the servers a, b and c, and the nodes x, y and z. Its strings name the member with that property.
type cluster struct {
	leader, down, unreachable, tooOld, full, broken, failsLater string
	// signature must be in each request that stages or runs a binary.
	signature string

	mu           sync.Mutex
	members      map[string]*upgrade.Status
	steps        string
	trials, most int
}

func (c *cluster) Do(_ context.Context, r client.Request, out any) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := path.Base(r.Path)
	query, _ := url.ParseQuery(r.Query)
	m := c.members[name]
	var answer any = m
	switch {
	case name == "members":
		var list []any
		for _, s := range []string{"a", "b", "c"} {
			server := map[string]any{"name": s, "alive": s != c.down}
			if s != c.down && s != c.tooOld {
				server["capabilities"] = map[string]any{"features": []string{"sleep"}}
			}
			list = append(list, server)
		}
		answer = map[string]any{"leader": c.leader, "members": list}
	case name == "nodes":
		list := corev1.NodeList{Items: []corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "virtual"}}}}
		for _, s := range []string{"x", "y", "z"} {
			n := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: s, Annotations: map[string]string{
				fence.Annotation: fence.Version, localvolume.PathAnnotation: "/volumes"}}}
			if s != c.tooOld {
				n.Annotations[appsleep.SupportAnnotation] = "v1"
			}
			if s != c.down {
				n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
			}
			list.Items = append(list.Items, n)
		}
		answer = list
	case name == "transfer":
		c.leader = "b"
		c.steps = c.steps + ">"
	case name == c.unreachable:
		return &apierrors.StatusError{ErrStatus: metav1.Status{Code: http.StatusBadGateway}}
	case name == c.full && r.Method == http.MethodPut:
		return apierrors.NewBadRequest("make room")
	case (r.Method == http.MethodPut || r.Method == http.MethodPost) && query.Get("signature") != c.signature:
		return apierrors.NewBadRequest("another signature")
	case r.Method == http.MethodPost:
		c.beginTrial(name)
	case r.Method != http.MethodGet:
		m.Staged = query.Get("sha256")
	}
	data, _ := json.Marshal(answer)
	return json.Unmarshal(data, &out)
}

func (c *cluster) beginTrial(name string) {
	m := c.members[name]
	m.Trial = true
	c.steps += name
	c.trials++
	c.most = max(c.most, c.trials)
	time.AfterFunc(10*time.Second, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		m.Failure = "it crashed"
		if name != c.broken && m.Staged == "for "+m.Arch {
			m.Running = m.Staged
		}
		if earlier := c.members[c.failsLater]; earlier != nil && earlier != m && earlier.Running != "old" {
			earlier.Ready = false
		}
		m.Trial = false
		m.Staged = ""
		c.trials--
	})
}

func newCluster() (*cluster, Options) {
	c := &cluster{leader: "a", members: map[string]*upgrade.Status{}}
	for _, name := range "abcxyz" {
		c.members[string(name)] = &upgrade.Status{Version: "v1", Arch: "amd64", Running: "old", Ready: true}
	}
	c.members["z"].Arch = "arm64"
	return c, Options{Binaries: map[string]Binary{"amd64": {Sum: "for amd64"}, "arm64": {Sum: "for arm64"}}, Parallel: 1, Timeout: time.Minute}
}

func TestOrderAndRefusals(t *testing.T) {
	for _, test := range []struct {
		change      func(*cluster, *Options)
		steps, says string
	}{
		{func(*cluster, *Options) {}, "bc>axyz", "done: 6 upgraded"},
		{func(_ *cluster, o *Options) { o.DryRun = true }, "", "all checks passed"},
		{func(_ *cluster, o *Options) { delete(o.Binaries, "arm64") }, "", "node z needs a binary for arm64"},
		{func(_ *cluster, o *Options) { o.SkipNodes = []string{"w"} }, "", "no node w"},
		{func(c *cluster, _ *Options) { c.leader = "" }, "", "the cluster has no leader"},
		{func(c *cluster, _ *Options) { c.down = "c" }, "", "server c does not answer"},
		{func(c *cluster, _ *Options) { c.down = "y" }, "", "add --skip-node y"},
		{func(c *cluster, o *Options) {
			c.down = "y"
			o.SkipNodes = []string{"y"}
		}, "bc>axz", "done"},
		{func(c *cluster, _ *Options) { c.unreachable = "y" }, "", "cannot reach it, add --skip-node y"},
		{func(c *cluster, _ *Options) { c.tooOld = "b" }, "", "server b is older than v0.4.0: " + compat.Advice},
		{func(c *cluster, _ *Options) { c.tooOld = "y" }, "", "node y is older than v0.4.0: " + compat.Advice},
		{func(c *cluster, o *Options) {
			c.tooOld = "y"
			o.SkipNodes = []string{"y"}
		}, "", "node y is older than v0.4.0"},
		{func(c *cluster, o *Options) {
			c.tooOld = "y"
			c.down = "y"
			o.SkipNodes = []string{"y"}
		}, "bc>axz", "done"},
		{func(c *cluster, _ *Options) { c.full = "z" }, "", "node z: make room"},
		{func(c *cluster, _ *Options) { c.broken = "b" }, "b", "server b rolled back to v1, because it crashed"},
		{func(c *cluster, _ *Options) { c.broken = "x" }, "bc>ax", "node x rolled back"},
		{func(c *cluster, _ *Options) { c.failsLater = "x" }, "bc>axy", "node x is not ready"},
		{func(c *cluster, _ *Options) {
			c.members["x"].Child = true
			c.members["y"].OptedOut = true
		}, "bc>az", "node y: skipped"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, o := newCluster()
			test.change(c, &o)
			var out strings.Builder
			fmt.Fprint(&out, Run(t.Context(), c, o, &out))
			if c.steps != test.steps || c.most > 1 || !strings.Contains(out.String(), test.says) {
				t.Errorf("steps %q, %d at once; want %q and %q in:\n%s", c.steps, c.most, test.steps, test.says, &out)
			}
			for name, m := range c.members {
				if m.Staged != "" {
					t.Errorf("%s: %s keeps its staged binary", test.says, name)
				}
			}
		})
	}
}

func TestASecondRunResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, o := newCluster()
		o.Parallel = 2
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := Run(ctx, c, o, io.Discard); err == nil || !strings.Contains(err.Error(), "interrupted") {
			t.Fatalf("got %v", err)
		}
		err := Run(t.Context(), c, o, io.Discard)
		if err != nil || c.steps != "bc>axyz" && c.steps != "bc>ayxz" || c.most != 2 {
			t.Errorf("got %v, steps %q, %d at once", err, c.steps, c.most)
		}
	})
}
