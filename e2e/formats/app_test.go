package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestAppOfEachRelease(t *testing.T) {
	releasedata.EachApp(t, func(t *testing.T, dir string) {
		c := config(t, filepath.Join(dir, "server"))
		c.NoSites = true
		ctx := serve(t, c)
		api := connect(t, c, adminCertificate(t, releasedata.Read[objects](t, dir, "objects.json")))
		testkit.Must(t, harness.Await(ctx, "the server serves", func(ctx context.Context) error {
			return get(ctx, api, "/api/v1/namespaces/notes", nil)
		}))
		t.Run("pushed image", func(t *testing.T) { checkPushedImage(t, api) })
		t.Run("project", func(t *testing.T) { checkProject(t, api, filepath.Join(dir, "project")) })
	})
}

func checkPushedImage(t *testing.T, api *client.Client) {
	const repository = "/v2/default/note"
	blob := func(d ociv1.Descriptor) []byte {
		data, err := api.Fetch(t.Context(), repository+"/blobs/"+d.Digest.String())
		testkit.Must(t, err)
		if got := digest.FromBytes(data); got != d.Digest {
			t.Errorf("the blob %s has the digest %s", d.Digest, got)
		}
		return data
	}
	var manifest ociv1.Manifest
	testkit.Must(t, get(t.Context(), api, repository+"/manifests/1", &manifest))
	blob(manifest.Config)
	layer, err := gzip.NewReader(bytes.NewReader(blob(manifest.Layers[0])))
	testkit.Must(t, err)
	if files, err := io.ReadAll(layer); err != nil || !bytes.Contains(files, []byte(releasedata.Note)) {
		t.Errorf("the layer lacks the note: %v", err)
	}
}

// checkProject plans a deploy without the service web. This build must recognize the project's objects, above all its claim.
func checkProject(t *testing.T, api *client.Client, dir string) {
	file := filepath.Join(dir, "compose.yaml")
	text, err := os.ReadFile(file)
	testkit.Must(t, err)
	withoutWeb := regexp.MustCompile(`(?m)^  web:\n(    .*\n)+`).ReplaceAll(text, nil)
	testkit.Must(t, os.WriteFile(file, withoutWeb, 0o600))

	project, err := deploy.Load(t.Context(), deploy.Source{Path: dir})
	testkit.Must(t, err)
	var plan strings.Builder
	testkit.Must(t, deploy.Run(t.Context(), project, deploy.Options{API: api, Namespace: "default", DryRun: true, Details: true,
		Timeout: time.Minute, Patience: time.Minute, Out: &plan, Progress: t.Output()}))
	if !regexp.MustCompile(`(?m)^prune +Deployment notes/web$`).MatchString(plan.String()) {
		t.Errorf("the plan does not prune the service that has left the project:\n%s", &plan)
	}
	if regexp.MustCompile(`(?m)^(create|replace|prune|keep) +(PersistentVolumeClaim|Deployment notes/store)`).MatchString(plan.String()) {
		t.Errorf("the plan does not recognize the service store and its claim:\n%s", &plan)
	}
}
