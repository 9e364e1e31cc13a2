package deploy_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/internal/testkit"
)

// docker stands in for an engine whose tags are the files in $STORE. A tag's content says which build it belongs to. Another
// deploy takes the fixed tag at the end of each build. Saving fails with the content, so that the test can see it.
const docker = `#!/bin/sh
for last; do :; done
case "$*" in
"build --tag"*)
	case "$*" in *--load*) ;; *) exit 0 ;; esac
	for a; do case $a in --tag=*) echo "this build" >"$STORE/${a##*:}" ;; esac; done
	echo "another build" >"$STORE/latest" ;;
"image inspect"*) exit 1 ;;
save*) read -r content <"$STORE/${last##*:}"; echo "saved $content" >&2; exit 1 ;;
rmi*) /bin/rm "$STORE/${last##*:}" ;;
esac
`

func TestOnlyTheImageOfThisBuildIsRead(t *testing.T) {
	enterProjects(t)
	bin := t.TempDir()
	store := t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(bin, "docker"), []byte(docker), 0o700))
	testkit.Must(t, os.WriteFile(filepath.Join(store, "latest"), []byte("an old build\n"), 0o600))
	t.Setenv("PATH", bin)
	t.Setenv("STORE", store)
	t.Setenv("BUILDX_BUILDER", "")
	p, err := deploy.Load(t.Context(), deploy.Source{Path: "shop"})
	testkit.Must(t, err)
	err = deploy.Run(t.Context(), p, deploy.Options{API: emptyCluster(t, `"linux/amd64"`, nil), Out: io.Discard, Progress: io.Discard})
	if err == nil || !strings.Contains(err.Error(), "saved this build") {
		t.Errorf("got %v", err)
	}
	tags, err := os.ReadDir(store)
	if len(tags) != 1 || tags[0].Name() != "latest" {
		t.Errorf("the engine has the tags %v: %v", tags, err)
	}
}

func TestAMountNeedsConsentWithAnOldBuildah(t *testing.T) {
	enterProjects(t)
	bin := t.TempDir()
	const buildah = "#!/bin/sh\ncase $1 in --version) echo buildah version 1.28.2 ;; build) : >built ;; esac\n"
	testkit.Must(t, os.WriteFile(filepath.Join(bin, "buildah"), []byte(buildah), 0o700))
	testkit.Must(t, os.WriteFile("shop/Dockerfile", []byte("FROM a\nRUN --mount=source=link,target=/m ls /m"), 0o600))
	t.Setenv("PATH", bin)
	deny := func(requests []string) error { return errors.New("denied: " + requests[0]) }
	p, err := deploy.Load(t.Context(), deploy.Source{Path: "shop", Allow: deny})
	testkit.Must(t, err)
	err = deploy.Run(t.Context(), p, deploy.Options{API: emptyCluster(t, `"linux/amd64"`, nil), Out: io.Discard, Progress: io.Discard})
	if err == nil || !strings.Contains(err.Error(), "denied: the Dockerfile of web has a RUN --mount") {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat("built"); err == nil {
		t.Error("the image was built without consent")
	}
}

func TestConsentComesBeforeBuilds(t *testing.T) {
	enterProjects(t)
	testkit.Must(t, os.WriteFile("shop/compose.yaml", []byte("services: {web: {build: {ssh: [default]}}}"), 0o600))
	questions := 0
	var answer error
	// With a namespace, the files are loaded twice.
	source := deploy.Source{Path: "shop", Namespace: "b", Allow: func([]string) error {
		questions++
		return answer
	}}
	if _, err := deploy.Load(t.Context(), source); err != nil || questions != 1 {
		t.Errorf("%d questions: %v", questions, err)
	}
	answer = errors.New("the user says no")
	if _, err := deploy.Load(t.Context(), source); !errors.Is(err, answer) {
		t.Errorf("got %v", err)
	}
	source.Preview = true
	p, err := deploy.Load(t.Context(), source)
	testkit.Must(t, err)
	if err := deploy.Run(t.Context(), p, deploy.Options{}); err == nil || !strings.Contains(err.Error(), "preview") {
		t.Errorf("got %v", err)
	}
}
