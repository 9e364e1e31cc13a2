package deploy

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/podconfig"
)

// withLogin returns manifests whose Deployment uses a Secret with a name and some stringData.
func (s *shop) withLogin(name, values string) *version {
	return s.manifests(fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: %s}, stringData: {%s}}", name, values),
		fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers:
  [{name: c, envFrom: [{secretRef: {name: %s}}]}]}}}}`, name))
}

func (s *shop) login() string {
	return fmt.Sprintf("%s", dataOf(s.objects[key{apply.Secret, "shop", "login"}]))
}

func TestASecretGoesBackToItsLastGoodValues(t *testing.T) {
	for name, goBack := range map[string]func(*shop){
		"a rejection":                    func(s *shop) { s.revert(s.fail(s.withLogin("login", "a: worse"))) },
		"a rejection of the same values": func(s *shop) { s.revert(s.fail(s.withLogin("login", "a: bad, b: added"))) },
		"a rejection of another Secret":  func(s *shop) { s.revert(s.fail(s.withLogin("other", "a: worse"))) },
		"a rollback":                     func(s *shop) { expect(t, s.rollback(RollbackOptions{}), "! shop/login.", "! prune") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(s.withLogin("login", "a: first"))
			s.deploy(s.withLogin("login", "a: good"))
			configuration := templateOf(s.deployment("web")).Annotations[podconfig.VersionAnnotation]
			s.fail(s.withLogin("login", "a: bad, b: added"))
			goBack(s)
			expect(t, s.login(), "map[a:good]")
			expect(t, templateOf(s.deployment("web")).Annotations, configuration)
		})
	}
}

func TestARollbackOfAGoodDeployKeepsTheSecrets(t *testing.T) {
	s := newShop(t)
	s.deploy(s.withLogin("login", "a: leaked"))
	s.deploy(s.withLogin("login", "a: rotated"))
	expect(t, s.rollback(RollbackOptions{}), "stay as they are: Secret shop/login")
	expect(t, s.login(), "map[a:rotated]")
}

func TestStringDataIsAppliedAsData(t *testing.T) {
	for text, want := range map[string]string{
		"data: {a: YQ==, b: YQ==}, stringData: {b: b}": "data:map[a:YQ== b:Yg==] kind:Secret]",
		"data: null, stringData: {b: b}":               "data:map[b:Yg==] kind:Secret]",
		"stringData: {b: 1}":                           "kind:Secret stringData:map[b:1]]",
	} {
		u := parse(t, "{apiVersion: v1, kind: Secret, "+text+"}")
		encodeStringData(u)
		expect(t, u.Object, want)
	}
}

func TestWhichSecretsAreNotRestored(t *testing.T) {
	for name, change := range map[string]func(secret object){
		"one of Holt's own":        func(u object) { u.SetName("holt-alert-receivers") },
		"an immutable one":         func(u object) { u.Object["immutable"] = true },
		"one in another namespace": func(u object) { u.SetNamespace("other") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			files := func(values string) *version {
				v := s.withLogin("login", values)
				change(byKey(v.objects())[key{apply.Secret, "shop", "login"}])
				return v
			}
			s.deploy(files("a: good"))
			failed := s.fail(files("a: bad"))
			expect(t, len(s.state().goodCopies(s.record)), "0")
			expect(t, s.revert(failed), "keeps its new version", "! change Secret")
		})
	}
}

func TestACopyThatV040HasLeftBehindIsIgnored(t *testing.T) {
	s := newShop(t)
	s.deploy(s.withLogin("login", "a: first"))
	s.fail(s.withLogin("login", "a: second"))
	s.history.Unfinished = nil // its rollback keeps the Secret and the copy
	s.history.GoodCopies = nil
	s.revert(s.fail(s.withLogin("login", "a: bad")))
	expect(t, s.login(), "map[a:second]")
}

func TestARollbackLeavesTheKeysOfOthersAlone(t *testing.T) {
	s := newShop(t)
	s.deploy(s.withLogin("login", "a: good, shared: good, token: expired"))
	s.fail(s.withLogin("login", "a: bad, shared: good"))
	s.objects[key{apply.Secret, "shop", "login"}].SetManagedFields([]metav1.ManagedFieldsEntry{
		{Manager: manager, FieldsV1: metav1.NewFieldsV1(`{"f:data":{"f:a":{},"f:shared":{}}}`)},
		{Manager: "renewer", FieldsV1: metav1.NewFieldsV1(`{"f:data":{".":{},"f:shared":{},"f:token":{}}}`)},
	})
	expect(t, fmt.Sprintf("%s", dataOf(s.restoredFromCopies(s.history.running(), s.state())[0])), "map[a:good shared:good]")
}

func TestEachVersionKeepsItsValuesUntilTheRollback(t *testing.T) {
	s := newShop(t)
	var versions []string
	deploy := func(values string) *planner {
		p := s.fail(s.withLogin("login", values))
		versions = append(versions, templateOf(s.deployment("web")).Annotations[podconfig.VersionAnnotation])
		return p
	}
	// withheld lists the keys that each version gets from a copy, with the values there.
	withheld := func() (all []string) {
		for _, version := range versions {
			earlier, _ := podconfig.For(s.applied[key{apply.Secret, "shop", "login"}].GetAnnotations(), version)
			var values []string
			for _, name := range earlier.Keys {
				values = append(values, name+"="+string(dataOf(s.objects[key{apply.Secret, "shop", earlier.Copy}])[name]))
			}
			all = append(all, fmt.Sprint(values))
		}
		return all
	}
	deploy("a: first, same: x")
	s.deploy(s.withLogin("login", "a: first, same: x"))
	deploy("a: second, same: x")
	expect(t, withheld(), "[[a=first] []]")
	deploy("a: third, b: added, same: x")
	expect(t, withheld(), "[[a=first b=] [a=second b=] []]")
	failed := deploy("a: first, same: x")
	expect(t, withheld(), "[[] [a=second] [a=third b=added] []]")
	s.revert(failed)
	expect(t, withheld(), "[[] [] [] []]")
}

func TestACopyThatSomeoneHasReplacedIsNotRestored(t *testing.T) {
	s := newShop(t)
	s.deploy(s.withLogin("login", "a: good"))
	s.fail(s.withLogin("login", "a: bad"))
	s.state().goodCopies(s.record)[0].SetUID("another")
	expect(t, len(s.restoredFromCopies(s.history.running(), s.state())), "0")
}

func TestARejectedDeploymentGoesBackWithItsConfiguration(t *testing.T) {
	s := newShop(t)
	s.deploy(s.withLogin("login", "a: good"))
	failed := s.fail(s.withLogin("login", "a: bad"))
	s.setStatus(s.deployment("web"), `{conditions: [{type: `+string(guard.Condition)+`, status: "False"}]}`)
	expect(t, s.revert(failed), "change Deployment shop/web: configuration")
}

func TestAConfigMapThatNoReleaseHasGoesBackToo(t *testing.T) {
	const web = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers:
  [{name: c, envFrom: [{configMapRef: {name: adopted}}, {configMapRef: {name: extra, optional: true}}]}]}}}}`
	const settings = "{apiVersion: v1, kind: ConfigMap, metadata: {name: %s, namespace: shop}, data: {a: %s}}"
	s := newShop(t)
	s.apply(parse(t, fmt.Sprintf(settings, "adopted", "good")))
	s.deploy(s.manifests(web))
	failed := s.fail(s.manifests(web, fmt.Sprintf(settings, "adopted", "bad"), fmt.Sprintf(settings, "extra", "bad")))
	expect(t, s.revert(failed), "change ConfigMap shop/adopted", "prune ConfigMap shop/extra")
	expect(t, fmt.Sprintf("%s", dataOf(s.objects[key{apply.ConfigMap, "shop", "adopted"}])), "map[a:good]")
}

func TestThePodsThatAFirstDeployTakesOverKeepTheirValues(t *testing.T) {
	s := newShop(t)
	for _, u := range s.withLogin("login", "a: good").objects() {
		s.apply(u)
	}
	pod := parse(t, fmt.Sprintf(`{apiVersion: v1, kind: Pod, spec: {containers: [{name: c, envFrom: [{secretRef: {name: login}}]}]},
  metadata: {name: web-1, namespace: shop, labels: {pod-template-hash: abc}, ownerReferences: [{uid: %q, controller: true}]}}`, s.deployment("web").GetUID()))
	s.objects[keyOf(pod)] = pod
	s.fail(s.withLogin("login", "a: bad"))
	earlier, _ := podconfig.For(s.objects[key{apply.Secret, "shop", "login"}].GetAnnotations(), "abc")
	expect(t, earlier.Keys, "[a]")
}
