package compose

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/holtapi"
)

// withClaims returns options for a cluster that has PVCs with the given sources.
func withClaims(dir string, sources map[string]string) Options {
	return inCluster(dir, Cluster{Claims: claimsFrom(sources)})
}

func inCluster(dir string, c Cluster) Options {
	return Options{Dir: dir, Cluster: func(string) (Cluster, error) { return c, nil }}
}

func claimsFrom(sources map[string]string) (claims []*corev1.PersistentVolumeClaim) {
	for name, source := range sources {
		meta := metav1.ObjectMeta{Name: name, Annotations: map[string]string{SourceAnnotation: source}}
		claims = append(claims, &corev1.PersistentVolumeClaim{ObjectMeta: meta})
	}
	return claims
}

func TestADirectoryThatHasBecomeAClaimStaysOne(t *testing.T) {
	dir := shop(t, "services: {web: {image: x, volumes: ['./uploads:/uploads:ro']}}\n-- uploads/local --\n"+strings.Repeat("x", 100))
	const claim = "claimName:uploads\n! Secret"
	for source, want := range map[string]string{directorySource: claim, "": claim, volumeSource: "Secret web-uploads\n! claimName"} {
		expect(t, objects(t, load(t, withClaims(dir, map[string]string{"uploads": source}))), want)
	}
	abandoned := Cluster{Claims: claimsFrom(map[string]string{"uploads": ""}), Deployments: []*appsv1.Deployment{{ObjectMeta: metav1.ObjectMeta{Name: "web"}}}}
	expect(t, objects(t, load(t, inCluster(dir, abandoned))), "! claimName")
	save(t, dir, "uploads/large", strings.Repeat("x", 2<<20))
	expect(t, objects(t, load(t, withClaims(dir, map[string]string{"uploads": ""}))), claim)
}

func TestTheVolumesOfAnEarlierReleaseChangeNoPod(t *testing.T) {
	dir := shop(t, "services: {db: {image: x, restart: always, volumes: ['data:/data']}}\nvolumes: {data: }")
	expect(t, objects(t, load(t, withClaims(dir, map[string]string{"data": ""}))), "claimName:data\n! fill-volumes\n! compose-source")
}

func TestAnImageVolumeInsideMountedFiles(t *testing.T) {
	const note = "gets no PVC, so it cannot keep data"
	for volumes, want := range map[string]struct{ isNoted, discards bool }{
		"'./src:/app:ro'":                   {isNoted: true},
		"'./src:/app:ro', '/app/data'":      {discards: true},
		"'./src:/app:ro', 'data:/app/data'": {},
		"'./src:/app/data:ro'":              {},
		"'data:/app'":                       {},
	} {
		dir := shop(t, "services: {web: {image: x, volumes: ["+volumes+"]}}\nvolumes: {data: }\n-- src/main.py --\npass")
		p, err := load(t, Options{Dir: dir}).WithImages(t.Context(), map[string]holtapi.ImageSettings{"web": {Volumes: []string{"/app/data"}}})
		must(t, err)
		isNoted := strings.Contains(fmt.Sprint(p.Notes), note)
		discards := strings.Contains(objects(t, p), DiscardsAnnotation)
		if isNoted != want.isNoted || discards != want.discards {
			t.Errorf("with %s, the annotation is set: %t, and the notes are %v", volumes, discards, p.Notes)
		}
	}
}

func TestAnImageVolumeKeepsItsPVCBelowANewOne(t *testing.T) {
	options := withClaims(shop(t, "services: {db: {image: x}}"), map[string]string{"db-data-db": imageSourcePrefix + "db:/data/db"})
	p, err := load(t, options).WithImages(t.Context(), map[string]holtapi.ImageSettings{"db": {Volumes: []string{"/data"}}})
	must(t, err)
	expect(t, objects(t, p), "mountPath:/data,...mountPath:/data/db,...claimName:db-data}...claimName:db-data-db")
}

func TestImageVolumes(t *testing.T) {
	dir := shop(t, `services:
  cache: {image: x, deploy: {update_config: {order: start-first}}}
  covered: {image: x, tmpfs: [/data]}
  many: {image: x, scale: 2}
  out: {image: x, x-holt: {image_volumes: false}}
  task: {image: x, deploy: {mode: replicated-job}}`)
	p := load(t, Options{Dir: dir})
	images := map[string]holtapi.ImageSettings{}
	for _, s := range p.Services() {
		images[s.Name] = holtapi.ImageSettings{Volumes: []string{"/data", "/data/inner", "/tmp"}}
	}
	p, err := p.WithImages(t.Context(), images)
	must(t, err)
	const kept = "Deployment cache ...Recreate...fill-volumes:data-0...image-volumes:data-0...claimName:cache-data"
	expect(t, objects(t, p), kept+"\nDeployment out ...RollingUpdate\n! 0 Ingress")
	if got := strings.Count(objects(t, p), "0 PersistentVolumeClaim"); got != 1 {
		t.Errorf("there are %d PVCs", got)
	}
	expect(t, strings.Join(p.Notes[:2], "\n"), "pins its service...: /data of cache;\nis lost...: /data of many, /data/inner of many;")

	withoutImages := load(t, withClaims(dir, map[string]string{"cache-data": "image:cache:/data"}))
	expect(t, objects(t, withoutImages), kept)
}

func TestHostPaths(t *testing.T) {
	const anywhere = "services: {a: {image: x, volumes: ['/mnt/media/:/media']}}"
	const pinned = "services: {a: {image: x, volumes: ['/mnt/media:/media:ro'], deploy: {placement: {constraints: [node.hostname == nas]}}}}"
	const mounted = "key:kubernetes.io/hostname,operator:In,values:[nas]...hostPath:{path:/mnt/media,type:Directory}"
	for _, c := range []struct{ file, flag, want string }{
		{anywhere, "nas:/mnt/media", "Recreate..." + mounted},
		{pinned, "/mnt/media", "RollingUpdate..." + mounted},
		{anywhere, "/mnt/media", "may run on any"},
		{pinned, "other:/mnt/media", "must run on nas"},
		{pinned, "/mnt", "pass --host-path NODE:/mnt/media"},
		{pinned, "media", "is not valid"},
	} {
		p, err := Load(t.Context(), Options{Dir: shop(t, c.file), HostPaths: []string{c.flag}})
		got := fmt.Sprint(err)
		if err == nil {
			got = objects(t, p)
		}
		expect(t, got, c.want)
	}
}

func TestVariablesThatDoubleAreRejected(t *testing.T) {
	doubling := "V0=0123456789\n"
	for i := range 40 {
		doubling += fmt.Sprintf("V%d=${V%d}${V%[2]d}\n", i+1, i)
	}
	for _, archive := range []string{
		"services: {a: {image: x}}\n-- .env --\n",
		"services: {a: {image: x, env_file: more.env}}\n-- more.env --\n",
		"include: [part/compose.yaml]\n-- part/compose.yaml --\nservices: {a: {image: x}}\n-- part/.env --\n",
	} {
		_, err := Load(t.Context(), Options{Dir: shop(t, archive+doubling)})
		expect(t, fmt.Sprint(err), ".env:22: the variables expand to more than")
	}
}

func TestAProjectWithErrorsStillHasAName(t *testing.T) {
	for archive, want := range map[string]string{
		"services: {a: {devices: [x]}}":                             "shop",
		"name: My_${KIND}\nservices: {a: 1}\n-- .env --\nKIND=blog": "my-blog",
		"name: a\n-- .env --\nCOMPOSE_PROJECT_NAME=b":               "b",
	} {
		_, got, err := Identify(Options{Dir: shop(t, archive)})
		if err != nil || got != want {
			t.Errorf("got %q and the error %v, want %q", got, err, want)
		}
	}
}

func TestADeployedServiceWithoutAProfileStaysInItsNetwork(t *testing.T) {
	dir := shop(t, "services: {app: {image: x}, debug: {image: x, profiles: [debug]}}")
	deployed := clusterWith(t, load(t, Options{Dir: dir, Profiles: []string{"debug"}}))
	expect(t, objects(t, load(t, inCluster(dir, deployed))), "NetworkPolicy network-default ...debug")
	expect(t, objects(t, load(t, Options{Dir: dir})), "! debug")
}
