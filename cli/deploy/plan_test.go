package deploy

import (
	"errors"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
	"github.com/holt-project/holt/internal/testkit"
)

const webAndDB = `
services:
  db: {image: "db:1", restart: always, volumes: ["data:/data"]}
  web: {image: "web:1", restart: always, depends_on: [db], environment: {PASSWORD: old}, ports: ["80:8080"]}
volumes: {data: {}}`

func edited(text string, oldAndNew ...string) string {
	return strings.NewReplacer(oldAndNew...).Replace(text)
}

func TestThePlanHasOneLineForEachServiceThatChanges(t *testing.T) {
	s := newShop(t)
	expect(t, s.deploy(s.compose(webAndDB)), "| create db |", "| create web |", "create PersistentVolumeClaim shop/data", "! Secret", "! Service")
	for want, text := range map[string]string{
		"shop: | No service changes. |":            webAndDB,
		"shop: | change web: image, variables |":   edited(webAndDB, "web:1", "web:2", "old", "new"),
		"shop: | change web: network |":            edited(webAndDB, `["80:8080"]`, `["80:8080", "8080"]`),
		"shop: | change db: replicas |":            edited(webAndDB, `"db:1",`, `"db:1", scale: 0,`),
		"shop: | prune web |":                      edited(webAndDB, "  web:", "  #"),
		"shop: | change web: command | create new": edited(webAndDB, `"web:1",`, `"web:1", command: [a],`, "volumes: {data", "  new: {image: a, depends_on: [web]}\nvolumes: {data"),
	} {
		expect(t, printed(&s.plan(s.compose(text)).plan, true), want)
	}
}

func TestAnUnchangedDeployWritesNothing(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	p := s.plan(s.compose(webAndDB))
	for _, step := range p.steps() {
		if step.applies != nil || len(step.before)+len(step.after)+len(step.removes) > 0 {
			t.Errorf("%s is written", keyOf(step.object))
		}
	}
	s.history.begin(p)
	s.history.finish(p, s.state())
	if stored, err := s.history.pack(); stored != nil || err != nil {
		t.Errorf("the history is written: %v", err)
	}
}

func TestAServiceThatIsStillInTheFileIsNotPruned(t *testing.T) {
	text := edited(webAndDB, `"web:1",`, `"web:1", profiles: [site],`)
	s := newShop(t)
	s.options.Profiles = []string{"site"}
	s.deploy(s.compose(text))
	s.options.Profiles = nil
	expect(t, s.deploy(s.compose(edited(text, "db:1", "db:2"))), "keep web: it is still in the file", "! prune")
	s.deploy(s.compose(edited(text, "db:1", "db:3")))
	s.rollback(RollbackOptions{})
	expect(t, s.objects, "web-published")
	expect(t, s.variable("web", "PASSWORD")+" "+s.image("db"), "old db:2")
}

func TestAServiceIsNotMovedAwayFromItsData(t *testing.T) {
	const text = `services: {player: {image: a, restart: always, volumes: ["/mnt/media:/media"]}}`
	s := newShop(t)
	s.options.HostPaths = []string{"agent-1:/mnt/media"}
	s.deploy(s.compose(text))
	s.options.HostPaths = []string{"agent-2:/mnt/media"}
	_, err := s.tryPlan(s.compose(text))
	expect(t, err, "would leave its data in /mnt/media behind on agent-1")
	s.options.HostPaths = []string{"agent-1:/mnt/films"}
	expect(t, s.plan(s.compose(edited(text, "mnt/media", "mnt/films"))).notes, "will no longer mount /mnt/media")
}

func TestARecreatedClaimStaysInItsProject(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	s.objects[key{apply.Claim, "shop", "data"}].SetManagedFields(nil)
	p, err := s.planRemoval(s.state(), true)
	testkit.Must(t, err)
	expect(t, printed(p, true), "delete PersistentVolumeClaim shop/data: with all its data")
}

func TestStopStartAndRemoveFollowDependsOn(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	s.addPod("web", "")
	p, err := s.planRemoval(s.state(), false)
	testkit.Must(t, err)
	expect(t, order(p, deletes), "deployment/web, deployment/db, ", "! persistentvolumeclaim")

	p, err = s.planStop(s.state(), nil)
	testkit.Must(t, err)
	expect(t, order(p, stops), "deployment/web, deployment/db")
	s.write(p)
	expect(t, s.objects[key{apply.Pod, "shop", "web-1"}].GetAnnotations(), "holt.dev/skip-pause")

	p, err = s.planStart(s.state(), []string{"web"})
	testkit.Must(t, err)
	expect(t, p.notes, "deployment/db is still stopped")
	p, err = s.planStart(s.state(), nil)
	testkit.Must(t, err)
	expect(t, order(p, starts), "deployment/db, deployment/web")
	expect(t, s.deploy(s.compose(webAndDB)), "change db: starts again")
}

func TestClientsRestartOnceWhenANameGetsItsStableAddress(t *testing.T) {
	headless := edited(webAndDB, `"db:1",`, `"db:1", deploy: {endpoint_mode: dnsrr},`)
	s := newShop(t)
	s.deploy(s.compose(headless))
	s.addPod("web", "")
	expect(t, s.deploy(s.compose(webAndDB, "db")), "restart web: it may hold an address")
	s.addPod("web", "")
	expect(t, s.deploy(s.compose(edited(webAndDB, "db:1", "db:2"))), "change db: image", "! web")
}

func TestACrashedServiceIsRetriedOnlyIfAnotherOneStarts(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	s.addPod("web", "containerStatuses: [{state: {waiting: {}}, lastState: {terminated: {exitCode: 1}}}]")
	expect(t, s.deploy(s.compose(webAndDB)), "No service changes")
	expect(t, s.deploy(s.compose(edited(webAndDB, "db:1", "db:2"))), "restart web: its pods are broken")
}

func TestPodsOfManifestsFollowTheirConfiguration(t *testing.T) {
	const web = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers: [{name: c,
  envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: login}}]}]}}}}`
	s := newShop(t)
	deploy := func(setting, password string) string {
		return s.deploy(s.manifests(web, "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {a: "+setting+"}}",
			"{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {a: "+password+"}}"))
	}
	const restarts = "change Deployment shop/web: configuration"
	deploy("one", "old")
	expect(t, deploy("one", "old"), "! web")
	expect(t, deploy("two", "old"), restarts)
	expect(t, s.rollback(RollbackOptions{}), restarts, "change ConfigMap shop/settings")
	expect(t, deploy("one", "old"), "! web")
	expect(t, deploy("one", "new"), restarts)

	// The Secret stays as it is, so its pods have nothing to go back to.
	expect(t, s.rollback(RollbackOptions{}), "! change Deployment", "stay as they are: Secret shop/login.")

	other := newShop(t)
	other.deploy(other.manifests(web, "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {a: one}}",
		"{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {a: new}}"))
	expect(t, templateOf(other.deployment("web")).Annotations, "! "+templateOf(s.deployment("web")).Annotations[podconfig.VersionAnnotation])
}

func TestAProxyOfV040FollowsItsBackendUntilTheProjectIsMigrated(t *testing.T) {
	s := newShop(t)
	for _, image := range []string{`"db:1"`, `"db:2"`} {
		old := s.compose(edited(webAndDB, `"db:1"`, image+", deploy: {endpoint_mode: dnsrr}"))
		old.lacksRules = true
		s.deploy(old)
	}
	s.patch(patch{s.deployment("web"), annotationPatch(map[string]any{compose.BackendsAnnotation: "db"})})
	s.addPod("web", "")
	expect(t, s.rollback(RollbackOptions{}), "change db: image | restart web")

	s.addPod("web", "")
	p, err := s.planStop(s.state(), []string{"db"})
	testkit.Must(t, err)
	s.write(p)
	p, err = s.planStart(s.state(), []string{"db"})
	testkit.Must(t, err)
	expect(t, order(p, restarts), "deployment/web")
}

func TestAServiceThatIsStillInTheFileKeepsItsSite(t *testing.T) {
	text := edited(webAndDB, `"web:1",`, `"web:1", profiles: [site], x-holt: {host: shop.example.com, port: 8080},`, "80:8080", "8080")
	s := newShop(t)
	s.options.Profiles = []string{"site"}
	expect(t, s.deploy(s.compose(text)), "Ingress")
	s.options.Profiles = nil
	expect(t, s.deploy(s.compose(text)), "! prune")
}

func TestANamespaceThatLeavesTheFilesIsNotPruned(t *testing.T) {
	s := newShop(t)
	s.deploy(s.manifests("{apiVersion: v1, kind: Namespace, metadata: {name: extra}}"))
	expect(t, s.deploy(s.manifests()), "it may hold data", "! prune")
}

func TestPodsThatCannotBeListedDoNotCountAsStopped(t *testing.T) {
	s := newShop(t)
	s.deploy(s.compose(webAndDB))
	live := s.state()
	live.forbidden = map[schema.GroupKind]error{apply.Pod: errors.New("pods are forbidden")}
	p, err := s.planStop(live, nil)
	testkit.Must(t, err)
	expect(t, (&Deployed{}).confirmDiscard(t.Context(), p, live), "pods are forbidden")
}

func TestAServiceThatItsFileScalesToZeroIsUnchanged(t *testing.T) {
	const files = "services: {spare: {image: a, scale: 0}}"
	s := newShop(t)
	s.deploy(s.compose(files))
	expect(t, s.deploy(s.compose(files)), "No service changes")
}
