package compose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

const withData = `services:
  app: {image: x, volumes: ['./files:/data']}
  also: {image: x, volumes: ['./files:/shared:ro']}
  task: {image: x, deploy: {mode: replicated-job}, volumes: ['./files:/data']}
-- files/app.db --
rows
`

// answering returns options that give one answer to every question, and count the questions.
func answering(o Options, isData bool, asked *int) Options {
	o.IsData = func(string) (bool, error) {
		*asked++
		return isData, nil
	}
	return o
}

// clusterWith returns the cluster that a deploy of the project leaves behind.
func clusterWith(t *testing.T, p *Project) (c Cluster) {
	t.Helper()
	stages, err := p.Stages(nil)
	must(t, err)
	for _, stage := range stages {
		for _, u := range stage {
			o := registry.ByKind(u.GroupVersionKind()).New()
			must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, o))
			switch o := o.(type) {
			case *corev1.PersistentVolumeClaim:
				c.Claims = append(c.Claims, o)
			case *appsv1.Deployment:
				c.Deployments = append(c.Deployments, o)
			case *batchv1.Job:
				c.Jobs = append(c.Jobs, o)
			}
		}
	}
	return c
}

func TestAWritableDirectoryNeedsAnAnswer(t *testing.T) {
	expectRefusals(t, shop(t, withData), `compose.yaml:2: ...add :ro to the mount...add "x-holt: {data: [/data]}" to the service`, "compose.yaml:4: ")
	long := "services: {a: {image: x, volumes: [{type: bind, source: ./files, target: /data}]}}\n-- files/a --"
	expectRefusals(t, shop(t, long), `add "read_only: true" to the mount`)
	expectRefusals(t, shop(t, "services: {a: {image: x, x-holt: {data: [/typo]}}}"), `mounts none of your files at "/typo"`)
}

func TestConfigurationIsAskedOnceAndStays(t *testing.T) {
	dir := shop(t, strings.Replace(withData, "'./files:/data']", "'./files:/data'], tmpfs: [/data/cache]", 1))
	asked := 0
	p, err := load(t, answering(Options{Dir: dir}, false, &asked)).WithImages(t.Context(), nil)
	must(t, err)
	if asked != 1 {
		t.Errorf("the user was asked %d times", asked)
	}
	first := objects(t, p)
	expect(t, first, "Secret app-data-\n! claimName")
	deployed := inCluster(dir, clusterWith(t, p))
	if diff := cmp.Diff(first, objects(t, load(t, deployed))); diff != "" {
		t.Errorf("the next deploy differs:\n%s", diff)
	}

	save(t, dir, "compose.override.yaml", "services: {app: {x-holt: {data: /data}}}")
	expect(t, objects(t, load(t, deployed)), "Deployment app ...claimName:files\nDeployment also ...claimName:files\n! Secret app-data-")
}

func TestDataIsCopiedOnce(t *testing.T) {
	dir := shop(t, withData)
	asked := 0
	p := load(t, answering(Options{Dir: dir}, true, &asked))
	first := objects(t, p)
	const seeded = "seed-volumes:...=seed-1...claimName:files...optional:true,secretName:files-seed"
	expect(t, first, "0 Secret files-seed ...compose-seed\nDeployment app ..."+seeded+"\nDeployment also ..."+seeded+"\nJob task-..."+seeded)
	cluster := clusterWith(t, p)

	// The first deploy has failed after it created the PVC.
	if diff := cmp.Diff(first, objects(t, load(t, inCluster(dir, Cluster{Claims: cluster.Claims})))); diff != "" {
		t.Errorf("the second attempt differs:\n%s", diff)
	}

	var want strings.Builder
	for line := range strings.Lines(first) {
		if !strings.HasPrefix(line, "0 Secret files-seed ") {
			want.WriteString(line)
		}
	}
	save(t, dir, "files/app.db", "other rows")
	edited := objects(t, load(t, inCluster(dir, cluster)))
	must(t, os.RemoveAll(filepath.Join(dir, "files")))
	removed := objects(t, load(t, inCluster(dir, cluster)))
	if diff := cmp.Diff(want.String(), edited) + cmp.Diff(want.String(), removed); diff != "" {
		t.Errorf("a change to the directory is deployed:\n%s", diff)
	}
}

func TestTheContentOfASeed(t *testing.T) {
	dir := shop(t, "services: {a: {image: x, volumes: ['./files:/data'], x-holt: {data: [/data]}}}\n-- files/.git/config --\n-- .env --")
	save(t, dir, "files/large", strings.Repeat("x", 2<<20))
	must(t, os.Mkdir(filepath.Join(dir, "files/empty"), 0o700))
	must(t, os.Symlink("../.env", filepath.Join(dir, "files/link")))
	var got []string
	for _, o := range load(t, Options{Dir: dir}).objects {
		secret, isSecret := o.(*corev1.Secret)
		if !isSecret {
			continue
		}
		unpacked, err := gzip.NewReader(bytes.NewReader(secret.Data[composepod.SeedFile]))
		must(t, err)
		archive := tar.NewReader(unpacked)
		for header, err := archive.Next(); err != io.EOF; header, err = archive.Next() {
			must(t, err)
			got = append(got, fmt.Sprintf("%s %d %s", header.Name, header.Size, header.Linkname))
		}
	}
	if diff := cmp.Diff([]string{". 0 ", "empty 0 ", "large 2097152 ", "link 0 ../.env"}, got); diff != "" {
		t.Error(diff)
	}

	noise := make([]byte, 2<<20)
	_, _ = rand.Read(noise)
	save(t, dir, "files/large", string(noise))
	expectRefusals(t, dir, "more than 1 MiB when compressed...holt volume import")
}

func TestAWritableFile(t *testing.T) {
	const claim = "mountPath:/etc/a.x,name:a-x-0,subPath:b.x...claimName:b-x"
	for content, want := range map[string]string{"worker_processes 1;": "Secret a-a-x-\n! claimName", "": claim, "SQLite format 3\x00": claim} {
		dir := shop(t, "services: {a: {image: x, volumes: ['./b.x:/etc/a.x']}}")
		save(t, dir, "b.x", content)
		p := load(t, answering(Options{Dir: dir}, true, new(0)))
		expect(t, objects(t, p), want)
		expect(t, objects(t, load(t, inCluster(dir, clusterWith(t, p)))), want)
	}
}

func TestDataNeverTakesOverAnotherPVC(t *testing.T) {
	_, err := Load(t.Context(), answering(withClaims(shop(t, withData), map[string]string{"files": volumeSource}), true, new(0)))
	expect(t, fmt.Sprint(err), "the PVC files, which already exists")
}

func TestFilesLimitsAndDevicesDuringAnUpgrade(t *testing.T) {
	old := Cluster{LacksRules: true}
	p := load(t, inCluster(shop(t, "services: {a: {image: x, pids_limit: 5, ulimits: {nofile: 9}}}"), old))
	expect(t, objects(t, p), "! keep-files\n! ulimits\n! pids-limit")
	expect(t, fmt.Sprint(p.Notes), "finish the upgrade")
	for _, archive := range []string{withData, "services: {a: {image: x, devices: [/dev/fuse]}}"} {
		o := answering(inCluster(shop(t, archive), old), true, new(0))
		o.Allow = allowAll
		_, err := Load(t.Context(), o)
		expect(t, fmt.Sprint(err), "finish the upgrade")
	}
}

func TestInvalidLimitsAndDevices(t *testing.T) {
	for keys, want := range map[string]string{
		"ulimits: {files: 1}":                    `unknown limit "files"`,
		"ulimits: {nofile: {soft: 2, hard: 1}}":  "exceeds its hard limit",
		"devices: [vendor.example/gpu=all]":      "use a path below /dev",
		"devices: ['/dev/fuse:/dev/fuse:x']":     "use the letters r, w and m",
		"labels: {holt.dev/devices: 'a-0:/a:r'}": "use the key devices",
	} {
		expectRefusals(t, shop(t, "services: {a: {image: x, "+keys+"}}"), want)
	}
}

func TestDevicesNeedConsent(t *testing.T) {
	_, err := Load(t.Context(), Options{Dir: shop(t, "services: {a: {image: x, devices: [/dev/fuse]}}")})
	expect(t, fmt.Sprint(err), "gives the service a the device /dev/fuse of its node")
}

func TestADirectoryInsideDataIsPartOfItsVolume(t *testing.T) {
	dir := shop(t, `services:
  app: {image: x, volumes: ['./files:/data'], x-holt: {data: [/data]}}
  web: {image: x, volumes: ['./files/public:/www:ro', './files/site.conf:/etc/site.conf:ro']}
-- files/public/index.html --
-- files/site.conf --`)
	expect(t, objects(t, load(t, Options{Dir: dir})), "Deployment web ...seed-volumes:...subPath:public...claimName:files\nSecret web-site-conf\n! Secret web-www")
}
