package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/testkit"
)

// The annotations that decide which pods a node kills when it is cut off, as the release spells them.
const (
	fencesPods    = "holt.dev/fences-pods"
	fencingAgreed = "holt.dev/fencing-agreed"
	unfenced      = "holt.dev/unfenced"
)

const (
	sleeperNamespace = "asleep"
	sleeperName      = "wiki"
)

// createSleeper creates an app that falls asleep at once, and returns the URL that wakes it.
func (u *upgrade) createSleeper() string {
	container := corev1.Container{Name: "whoami", Image: "holt.local/whoami:1", Args: []string{"-drain", "0s"}}
	app := harness.Sleeper{Namespace: sleeperNamespace, Name: sleeperName, Port: 8080, Pod: corev1.PodSpec{Containers: []corev1.Container{container}}}
	testkit.Must(u.t, u.cluster.NewNamespace(within(u.t, bound), sleeperNamespace))
	port, err := u.cluster.CreateSleeper(within(u.t, bound), app)
	testkit.Must(u.t, err)
	return nodeURL(u.cluster.Agents()[0], port)
}

// sleepAndFence is what no upgrade or downgrade may change, not even for a moment.
type sleepAndFence struct {
	Sleep appsleep.Status
	// Nodes has the annotations fencesPods and fencingAgreed of each node.
	Nodes map[string][2]string
	// Unfenced has the annotation of each pod in upgradeNamespace.
	Unfenced map[string]string
}

func (u *upgrade) readSleepAndFence(ctx context.Context) (sleepAndFence, error) {
	api := u.cluster.API
	var sleeper appsv1.Deployment
	sleeperErr := api.Get(ctx, harness.Deployments, sleeperNamespace, sleeperName, &sleeper)
	nodes, nodesErr := harness.List[corev1.NodeList](ctx, api, harness.NodesKind, "", "")
	pods, podsErr := u.cluster.Pods(ctx, upgradeNamespace, "")

	state := sleepAndFence{Sleep: appsleep.StatusOf(&sleeper), Nodes: map[string][2]string{}, Unfenced: map[string]string{}}
	for _, node := range nodes.Items {
		state.Nodes[node.Name] = [2]string{node.Annotations[fencesPods], node.Annotations[fencingAgreed]}
	}
	for _, pod := range pods {
		state.Unfenced[pod.Name] = pod.Annotations[unfenced]
	}
	return state, errors.Join(sleeperErr, nodesErr, podsErr)
}

// checkSettled fails unless the app is asleep, all nodes have agreed on the fence, and only the StatefulSet with claims is exempt.
func (s sleepAndFence) checkSettled() error {
	if s.Sleep.Phase != appsleep.Asleep {
		return fmt.Errorf("the app has the status %+v", s.Sleep)
	}
	for node, annotations := range s.Nodes {
		if annotations[0] == "" || annotations[1] == "" {
			return fmt.Errorf("node %s has the annotations %q", node, annotations)
		}
	}
	for pod, reason := range s.Unfenced {
		isPinned := strings.HasPrefix(pod, "bound-")
		isExempt := reason != ""
		if isPinned != isExempt {
			return fmt.Errorf("pod %s has %s=%q", pod, unfenced, reason)
		}
	}
	return nil
}

// watchSleepAndFence fails the test if the app wakes or the fence changes before stop is called. It polls, because a watch would
// end whenever its server restarts.
func (u *upgrade) watchSleepAndFence() (stop func()) {
	t := u.t
	var before sleepAndFence
	u.await("the app is asleep and the fence is set up", func(ctx context.Context) (err error) {
		before, err = u.readSleepAndFence(ctx)
		if err != nil {
			return err
		}
		return before.checkSettled()
	})
	isUnchanged := func(now sleepAndFence) bool {
		diff := cmp.Diff(before, now)
		if diff != "" {
			t.Errorf("%s: the app has woken, or the fence has changed (-before +now):\n%s", time.Now().Format(time.StampMilli), diff)
		}
		return diff == ""
	}

	watching, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for harness.Sleep(watching, 500*time.Millisecond) {
			// A read may time out during an election. The last one, in stop, has to succeed.
			now, err := u.readSleepAndFence(watching)
			if err == nil && !isUnchanged(now) {
				return
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
		now, err := u.readSleepAndFence(within(t, bound))
		testkit.Must(t, err)
		isUnchanged(now)
	}
}
