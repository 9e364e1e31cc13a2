package deploy

import (
	"fmt"
	"testing"
)

// withLogin returns manifests whose Deployment uses a Secret with a name and some stringData.
func (s *shop) withLogin(name, values string) *version {
	return s.manifests(fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: %s}, stringData: {%s}}", name, values),
		fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: {containers:
  [{name: c, envFrom: [{secretRef: {name: %s}}]}]}}}}`, name))
}

func (s *shop) login() string {
	return fmt.Sprintf("%s", dataOf(s.objects[key{secretKind, "shop", "login"}]))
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
			configuration := templateOf(s.deployment("web")).Annotations[configurationAnnotation]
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
