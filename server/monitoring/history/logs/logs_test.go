package logs_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

const follow = shop + "&follow=true"

func TestTheBacklogIsMergedByTime(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		a := c.pod("a", "n1")
		b := c.pod("b", "n2")
		gone := c.pod("gone", "n3")
		middle := time.Now().UTC().Format(time.RFC3339Nano)
		c.print(a, "main", 1, "restarted")
		c.print(b, "side", 0, "side")
		c.delete(gone)
		c.delete(c.start(owned("other", "apps/v1", "ReplicaSet", "shop-two-abc"), "n1"))
		for query, want := range map[string]string{
			shop: "a b gone* restarted side", shop + "&tail=2": "restarted side", shop + "&tail=0": "", shop + "&container=side": "side",
			shop + "&since=" + middle: "gone* restarted side", shop + "&tail=2&until=" + middle: "b gone*", shop + "&node=n3": "gone*",
			"app=ns/pod/gone": "gone*", "app=ns/pod/a": "a restarted", "app=ns/replicaset/shop-two-abc": "other*",
		} {
			if got := c.open(query).want(want); !got.Last || got.Failed {
				c.Errorf("%s ends with %+v", query, got)
			}
		}
		c.open(shop+"&node=typo").want("", `the cluster has no node named "typo"`, "found no logs")
		c.open(shop+"&container=typo").want("", `container named "typo"`)
		c.cfg.NoHistory = true
		c.open(shop).want("a b restarted side")
		c.open("app=ns/pod/gone").want("", "--history=false")
	})
}

func TestACronJobHasThePodsOfItsJobs(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.create("jobs.batch", &metav1.PartialObjectMetadata{ObjectMeta: owned("by-hand", "batch/v1", "CronJob", "backup")})
		for _, job := range []string{"backup-29000000", "backup-db-29000000", "backup-2", "by-hand"} {
			c.delete(c.start(owned(job, "batch/v1", "Job", job), "n1"))
		}
		c.open("app=ns/cronjob/backup").want("backup-29000000* by-hand*")
		c.open("app=ns/job/by-hand").want("by-hand*")
	})
}

func TestFollowHasEachLineOnce(t *testing.T) {
	inCluster(t, 2, func(c *cluster) {
		a := c.pod("a", "n1")
		w := c.open(follow + "&tail=0")
		w.after(11 * time.Second)
		if w.messages.Load() != 3 {
			c.Errorf("%d messages, want the first and two heartbeats", w.messages.Load())
		}
		c.print(a, "main", 0, "panic")
		c.delete(c.pod("brief", "n2"))
		c.print(a, "main", 1, "restarted")
		w.want("panic brief* restarted")
		c.print(a, "main", 1, "bye")
		c.delete(a)
		a = c.pod("a", "n1")
		for range 40 { // compacts the events
			c.apply(fsm.Update, "pods", a)
		}
		w.want("bye* a")
		before := c.nodes["n2"].requests.Load()
		w.want("")
		if c.nodes["n2"].requests.Load() != before {
			c.Error("a node without pods is still asked")
		}
	})
}

func TestASilentNodeHoldsUpNoLines(t *testing.T) {
	inCluster(t, 2, func(c *cluster) {
		a := c.pod("a", "n1")
		_ = c.pod("b", "n2")
		c.nodes["n2"].delay.Store(int64(time.Hour))
		w := c.open(follow)
		w.want("a", "n2 is not responding")
		w.after(11*time.Second, "deadline exceeded")
		c.print(a, "main", 0, "prompt")
		if got := w.after(300 * time.Millisecond); len(got.Lines) != 1 {
			c.Errorf("%+v", got)
		}
		c.nodes["n2"].delay.Store(int64(2 * time.Second))
		pass(15 * time.Second)
		w.want("b")
		w = c.open(shop)
		w.want("a prompt", "may arrive late")
		pass(5 * time.Second)
		if !w.want("b").Last {
			c.Error("the stream does not end")
		}
	})
}

func TestHugeLinesComeInPieces(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		huge := strings.Repeat("\x01", 100_000)
		c.print(c.pod("a", "n1"), "main", 0, huge+"\xff")
		var got string
		for _, l := range c.open(shop).after(time.Second).Lines {
			got += l.Text[:min(len(l.Text), 16<<10)]
			if !l.Partial {
				got += "\n"
			}
		}
		if got != "a\n"+huge+"\uFFFD\n" {
			c.Errorf("got %d other bytes", len(got))
		}
	})
}

func TestRights(t *testing.T) {
	inCluster(t, 2, func(c *cluster) {
		a := c.pod("a", "n1")
		b := c.pod("b", "n1")
		c.delete(c.pod("gone", "n1"))
		w := c.open(follow)
		w.want("a b gone*")
		c.only.Store(new("gone"))
		c.print(b, "main", 0, "secret")
		if !w.want("", "may not get pods/log").Failed {
			c.Error("the stream goes on")
		}
		c.open("app=ns/pod/gone").want("gone*")
		for _, query := range []string{shop, "app=ns/pod/a", "app=missing/pod/gone"} {
			if code := c.open(query).Code; code != http.StatusForbidden {
				c.Errorf("%s: %d", query, code)
			}
		}
		c.only.Store(&a.Name)
		c.nodes["n2"].delay.Store(int64(time.Hour))
		c.open(shop+"&tail=1").want("a", "only the pods whose logs", "a node is not responding")
	})
}

func TestARecreatedNamespaceInheritsNothing(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		old := c.pod("old", "n1")
		w := c.open(follow)
		w.want("old")
		c.delete(old)
		c.delete(c.pod("same-second", "n1"))
		c.apply(fsm.Delete, "namespaces", namespace())
		if code := c.open(shop).Code; code != http.StatusNotFound {
			c.Errorf("without the namespace: %d", code)
		}
		c.create("namespaces", namespace())
		fresh := c.pod("new", "n1")
		w.want("", "the namespace was deleted")
		c.delete(fresh)
		old.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: string(old.UID)}
		c.create("pods", old)
		c.open(shop).want("new*")
	})
}

func TestAPodThatLivedOnlyInTheFirstSecondOfItsNamespaceIsFound(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.delete(c.pod("old", "n1"))
		c.apply(fsm.Delete, "namespaces", namespace())
		c.create("namespaces", namespace())
		c.delete(c.pod("brief", "n1"))
		c.open(shop).want("brief*")
	})
}

func TestPodsAndNodesAreBounded(t *testing.T) {
	inCluster(t, 120, func(c *cluster) {
		var living []*corev1.Pod
		for i := range 51 {
			c.delete(c.pod(fmt.Sprint("gone", i), "n99"))
			living = append(living, c.pod(fmt.Sprint("p", i), "n99"))
			pass(time.Second)
		}
		w := c.open(follow)
		got := w.after(time.Second, "only 50 pods", "last 50 deleted", "only 100 nodes")
		asked := int64(0)
		for _, n := range c.nodes {
			asked += min(1, n.requests.Load())
		}
		if len(got.Lines) != 100 || got.Lines[0].Text != "gone1" || asked != 100 {
			c.Errorf("%d lines from %d nodes", len(got.Lines), asked)
		}
		c.print(living[0], "main", 0, "waited")
		c.delete(living[1])
		w.want("waited")
	})
}

func TestLinesAreBounded(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		a := c.pod("a", "n1")
		w := c.open(follow + "&tail=0")
		c.print(a, "main", 0, strings.Repeat(strings.Repeat("x", 4000)+"\n", 2500)+"end")
		check := func(w *client, note string, least, most int) {
			if got := w.after(2*time.Second, note).Lines; len(got) < least || len(got) > most || got[len(got)-1].Text != "end" {
				c.Errorf("%s: %d lines", note, len(got))
			}
		}
		check(w, "too fast", 500, 525)
		check(c.open(shop), "last 1000 lines are shown: increase --tail", 1000, 1000)
		w = c.open(shop + "&tail=20000")
		if w.messages.Load() != 1 {
			c.Errorf("%d messages without a pause", w.messages.Load())
		}
		check(w, "too large", 2000, 2100)
	})
}

func TestInvalidAnswersGetANote(t *testing.T) {
	for _, answer := range []string{"{}\n", "<html>", "{}\n{}\n{\"source\":1}\n", strings.Repeat("{}\n", 2000), strings.Repeat(" ", 1<<20)} {
		inCluster(t, 1, func(c *cluster) {
			c.pod("a", "n1")
			c.nodes["n1"].answer = answer
			c.open(shop).want("", "n1 is not responding")
		})
	}
}

func TestInvalidQueriesAreRefused(t *testing.T) {
	inCluster(t, 0, func(c *cluster) {
		for _, query := range []string{"", "app=ns/secret/a", shop + "&tail=20001", shop + "&tail=-1", shop + "&since=today", shop + "&follow=yes",
			shop + "&container=../a", shop + "&tial=1", follow + "&until=2030-01-01T00:00:00Z", follow + "&search=a", follow + "&all=true",
			all + "&tail=1", all + "&search=a", search(strings.Repeat("a", 257)), shop + "&search=%ff", "selector=a", "namespace=ns",
			shop + "&namespace=ns&selector=a", "namespace=ns&selector=%28"} {
			if code := c.open(query).Code; code != http.StatusBadRequest {
				c.Errorf("%s: %d", query, code)
			}
		}
	})
}
