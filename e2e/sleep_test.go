package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// sleepCyclesEnv says how many cycles of sleeping and waking TestSleepLosesNoClient needs.
const sleepCyclesEnv = "HOLT_SLEEP_CYCLES"

// TestSleepLosesNoClient sends each request at about the moment at which its app falls asleep, while the leader and the agents are
// killed in turn. Only a request through a killed agent may fail.
func TestSleepLosesNoClient(t *testing.T) {
	sideBySide(t, medium)
	cycles := 24
	kills := 2
	if text := os.Getenv(sleepCyclesEnv); text != "" {
		var err error
		cycles, err = strconv.Atoi(text)
		testkit.Must(t, err)
		kills = cycles / 50
	}
	r := &sleepRace{t: t, cluster: ownCluster(t, harness.Size{Servers: 3, Agents: 2})}
	var apps []racedApp
	for i := range min(8+cycles/60, 24) {
		apps = append(apps, r.createApp(i))
	}
	for _, app := range apps {
		r.awaitRoutes(app)
	}

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i, app := range apps {
		clients.Go(func() { r.runClient(ctx, app, rand.New(rand.NewPCG(uint64(i), 0))) })
	}
	for kill := range kills {
		r.awaitCycles((kill + 1) * cycles / (kills + 1))
		if kill%2 == 0 {
			r.killLeader()
		} else {
			r.killAgent(kill/2%2, apps[0])
		}
	}
	r.awaitCycles(cycles)
	stop()
	clients.Wait()
	t.Logf("%d cycles, %d requests, %d kills; %d requests failed at a killed agent", r.cycles.Load(), r.requests.Load(), kills, r.excused.Load())
}

type sleepRace struct {
	t       *testing.T
	cluster *harness.Cluster
	// outages counts the beginnings and the ends of each agent's outages, so it is odd during one.
	outages [2]atomic.Int64
	// killing counts in the same way, and is odd while any agent is being killed.
	killing                   atomic.Int64
	cycles, requests, excused atomic.Int64
}

const sitePort = "80"

type racedApp struct {
	host string
	// ports are those of the Service and of the site, on every node.
	ports [2]string
}

// createApp varies what decides about a wake: the kind of workload, a readiness probe, and whether old pods linger.
func (r *sleepRace) createApp(number int) racedApp {
	hasProbe := number&1 != 0
	lingers := number&2 != 0
	isStateful := number&4 != 0
	container := corev1.Container{Name: "whoami", Image: "holt.local/whoami:1", Args: []string{"-drain", "0s"}}
	if hasProbe {
		container.ReadinessProbe = &corev1.Probe{}
		container.ReadinessProbe.HTTPGet = &corev1.HTTPGetAction{Path: "/healthz", Port: intstr.FromInt32(8080)}
	}
	if lingers {
		container.Args = []string{"-drain", "300ms"}
	}
	app := harness.Sleeper{Namespace: "default", Name: fmt.Sprint("app-", number), Port: 8080, IsStateful: isStateful, HasSite: true,
		Pod: corev1.PodSpec{Containers: []corev1.Container{container}}}
	nodePort, err := r.cluster.CreateSleeper(within(r.t, bound), app)
	testkit.Must(r.t, err)
	return racedApp{host: app.Host(), ports: [2]string{fmt.Sprint(nodePort), sitePort}}
}

func (a racedApp) ask(ctx context.Context, agent localcluster.Host, port string) (harness.Answer, error) {
	return harness.AskSleeper(ctx, net.JoinHostPort(agent.Address, port), a.host)
}

func (r *sleepRace) awaitRoutes(app racedApp) {
	for _, agent := range r.cluster.Agents() {
		for _, port := range app.ports {
			testkit.Must(r.t, harness.Await(within(r.t, bound), app.host+" answers at "+agent.Name, func(ctx context.Context) error {
				_, err := app.ask(ctx, agent, port)
				return err
			}))
		}
	}
}

// runClient counts a cycle whenever another pod answers. The app begins to fall asleep a second after the last request.
func (r *sleepRace) runClient(ctx context.Context, app racedApp, random *rand.Rand) {
	var last harness.Answer
	for harness.Sleep(ctx, time.Second+time.Duration(random.IntN(400))*time.Millisecond) {
		number := random.IntN(len(r.outages))
		agent := r.cluster.Agents()[number]
		port := app.ports[random.IntN(len(app.ports))]
		outagesBefore := r.outages[number].Load()
		killsBefore := r.killing.Load()
		began := time.Now()
		answer, err := app.ask(r.t.Context(), agent, port)
		agentWasDown := outagesBefore%2 == 1 || r.outages[number].Load() != outagesBefore
		// A connection to a node port also passes through the agent of the pod's node, for as long as that agent runs.
		anAgentDied := killsBefore%2 == 1 || r.killing.Load() != killsBefore
		mayHaveBeenCut := anAgentDied && port != sitePort
		r.requests.Add(1)
		switch {
		case err != nil && (agentWasDown || mayHaveBeenCut):
			r.excused.Add(1)
		case err != nil:
			r.t.Errorf("the request at %s to port %s of %s failed after %s: %v", began.Format(time.StampMilli), port, agent.Name, time.Since(began), err)
		default:
			isNewPod := answer.Pod != last.Pod || answer.Address != last.Address
			if isNewPod && last.Pod != "" {
				r.cycles.Add(1)
			}
			last = answer
		}
	}
}

func (r *sleepRace) awaitCycles(count int) {
	testkit.Must(r.t, harness.Await(within(r.t, 2*bound), fmt.Sprint(count, " cycles have passed"), func(context.Context) error {
		if done := r.cycles.Load(); done < int64(count) {
			return fmt.Errorf("only %d have", done)
		}
		return nil
	}))
}

func (r *sleepRace) killLeader() {
	ctx := within(r.t, bound)
	leader, err := r.cluster.Leader(ctx)
	testkit.Must(r.t, err)
	testkit.Must(r.t, r.cluster.Local.KillProcess(ctx, leader))
	_, err = r.cluster.Leader(ctx) // another server must take over before this one returns
	testkit.Must(r.t, err)
	testkit.Must(r.t, r.cluster.Local.Start(ctx, leader))
	testkit.Must(r.t, harness.Await(ctx, leader+" has caught up", func(ctx context.Context) error {
		_, err := harness.List[corev1.NodeList](ctx, r.cluster.At(leader), corev1.SchemeGroupVersion.WithResource("nodes"), "", "")
		return err
	}))
}

func (r *sleepRace) killAgent(number int, app racedApp) {
	ctx := within(r.t, bound)
	agent := r.cluster.Agents()[number]
	r.outages[number].Add(1)
	defer r.outages[number].Add(1)
	r.t.Logf("killing %s at %s", agent.Name, time.Now().Format(time.StampMilli))
	r.killing.Add(1)
	testkit.Must(r.t, r.cluster.Local.KillProcess(ctx, agent.Name))
	r.killing.Add(1)
	testkit.Must(r.t, r.cluster.Local.Start(ctx, agent.Name))
	r.awaitRoutes(app)
}

func TestSleepPage(t *testing.T) {
	sideBySide(t, short)
	c := ownCluster(t, harness.Size{Servers: 1, Agents: 1})
	page := openPage(t, c, "workloads/sleep.md")
	page.typeLine("holt push " + filepath.Join(programs.Images, "whoami.tar"))
	page.typeLine("kubectl apply -f examples/ && kubectl rollout status deployment/whoami")
	page.typeLine("kubectl create deployment napper --image=holt.local/whoami:1 && kubectl expose deployment napper --port=8080")
	page.typeLine("kubectl annotate deployment/napper holt.dev/sleep-after=1s")
	page.typeSection("Let an app sleep", "in default: asleep for", "pod=whoami-", "it was woken by a connection from", "to service/whoami")

	page.typeLine("kubectl wait pods -l app=napper --for=delete")
	plan := page.typeLine("kubectl get deployment/napper -o yaml | sed 's/replicas: 1/replicas: 2/' | holt plan -f -")
	if !strings.Contains(plan, "2 would start") {
		t.Errorf("the plan of a change does not show that the sleeping app would start its pods:\n%s", plan)
	}
}
