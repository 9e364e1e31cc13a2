package bundletest

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/controllers/controllertest"
	naming "github.com/holt-project/holt/server/controllers/definitions"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/bundle"
)

var rewrite = flag.Bool("rewrite", false, "write the embedded CRDs from the module's manifests")

type definition = apiextensionsv1.CustomResourceDefinition

// Check compares each CRD in the bundle with the module's file prefix+plural+".yaml". It also checks that the naming
// controller has nothing to change after a new cluster has stored the bundle.
func Check(t *testing.T, b bundle.Bundle, module, prefix string) {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	testkit.Must(t, err)
	for i, plural := range b.Plurals {
		manifest, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), prefix+plural+".yaml"))
		testkit.Must(t, err)
		want := &definition{}
		testkit.Must(t, yaml.UnmarshalStrict(manifest, want))
		if *rewrite {
			testkit.Must(t, os.WriteFile(bundle.File(plural), storedForm(t, want), 0o644))
			continue
		}
		all, err := b.Definitions()
		testkit.Must(t, err)
		got, err := kinds.WholeDefinition(all[i])
		testkit.Must(t, err)
		apiextensionsv1.SetObjectDefaults_CustomResourceDefinition(want)
		if !equality.Semantic.DeepEqual(got.Spec, want.Spec) || !equality.Semantic.DeepEqual(got.Annotations, want.Annotations) {
			t.Errorf("%s differs from the module's manifest; run this test with -rewrite", bundle.File(plural))
		}
	}
	if !*rewrite { // after a rewrite, the test binary still embeds the old files
		c := controllertest.New(t)
		Create(t, c, b)
		c.Idle(c.Loop(naming.NewNaming(c.Kinds)))
	}
}

// Create stores a bundle as a new cluster does.
func Create(t *testing.T, c *controllertest.Cluster, b bundle.Bundle) {
	ops, err := b.CreateOps(c.Kinds, time.Now())
	testkit.Must(t, err)
	results, err := c.Propose(t.Context(), ops)
	testkit.Must(t, err)
	for _, r := range results {
		testkit.Must(t, r.Err)
	}
}

// storedForm validates and establishes a CRD, and removes what differs between clusters.
func storedForm(t *testing.T, d *definition) []byte {
	c := controllertest.New(t)
	c.Now = time.Unix(0, 0)
	c.Create(d)
	c.Settle(nil, c.Loop(naming.NewNaming(c.Kinds)))
	d = controllertest.Get[*definition](c, d.Name)
	d.UID = ""
	d.CreationTimestamp = metav1.Time{}
	raw, err := c.Kinds.Of(d).Encode(d)
	testkit.Must(t, err)
	return raw
}
