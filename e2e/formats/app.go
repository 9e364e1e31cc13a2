package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/holtapi/historyapi"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
	"github.com/holt-project/holt/internal/testkit/releasedata"
	"github.com/holt-project/holt/server/monitoring/history/series"
)

// appCluster is a cluster of the release that has run a project of holt deploy.
type appCluster struct {
	recording
	*harness.Cluster
	scratch string // a directory for files that commands read and write
	facts   releasedata.App
}

// app records what releases have stored since v0.3.0: a project with a sized volume, a pushed image, and the history.
func (r recording) app(ctx context.Context) (err error) {
	scratch, err := os.MkdirTemp("", "holt-formats-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	size := harness.Size{Servers: 1, Agents: 1, ServerFlags: map[string]string{"sites": "false", "snapshot-interval": "0"}}
	cluster, err := harness.Up(ctx, r.programs, fmt.Sprint(clusterPrefix, os.Getpid()), size, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Down(context.WithoutCancel(ctx))) }()

	a := &appCluster{recording: r, Cluster: cluster, scratch: scratch}
	steps := []func(context.Context) error{a.deploy, a.pushImage, a.exportVolume, a.readHistory, a.readObjects, a.moveToLoopback}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return a.addFiles()
}

// run runs command lines of holt and kubectl in turn.
func (a *appCluster) run(ctx context.Context, lines ...string) error {
	programs := map[string]string{"holt": a.programs.Holt, "kubectl": a.programs.Kubectl}
	for _, line := range lines {
		words := strings.Fields(line)
		cmd := exec.CommandContext(ctx, programs[words[0]], words[1:]...)
		cmd.Env = append(os.Environ(), "KUBECONFIG="+a.Local.Kubeconfig())
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", line, err, out)
		}
	}
	return nil
}

func (a *appCluster) deploy(ctx context.Context) error {
	return a.run(ctx,
		"holt deploy --yes "+manifest("project"),
		"kubectl exec -n notes deployment/store -- toolbox write /data/note "+releasedata.Note)
}

// pushImage also leaves the log of a deleted pod, which has printed the image's file.
func (a *appCluster) pushImage(ctx context.Context) error {
	var image bytes.Buffer
	layer := ociarchive.Layer{"/note": {Data: []byte(releasedata.Note + "\n")}}
	if err := ociarchive.Write(&image, ociarchive.Spec{Name: "holt.local/note:1", Layers: []ociarchive.Layer{layer}}); err != nil {
		return err
	}
	file := filepath.Join(a.scratch, "note.tar")
	if err := os.WriteFile(file, image.Bytes(), 0o600); err != nil {
		return err
	}
	err := a.run(ctx,
		"holt push "+file,
		"kubectl apply -f "+manifest("reader.yaml"),
		"kubectl wait pod/reader --for=jsonpath={.status.phase}=Succeeded")
	if err != nil {
		return err
	}
	var reader corev1.Pod
	if err := a.API.Get(ctx, harness.PodsKind, "default", "reader", &reader); err != nil {
		return err
	}
	a.facts.DeletedPodUID = string(reader.UID)
	return a.run(ctx, "kubectl delete pod reader")
}

// exportVolume leaves the volume unmounted, so that its disk image is complete.
func (a *appCluster) exportVolume(ctx context.Context) error {
	return a.run(ctx,
		"kubectl scale -n notes deployment/store --replicas=0",
		"kubectl wait -n notes pods --for=delete -l app.kubernetes.io/name=store",
		"holt volume export -n notes data "+filepath.Join(a.scratch, "volume.tar"))
}

func (a *appCluster) readHistory(ctx context.Context) error {
	var charts series.Charts
	err := harness.AwaitCommand(ctx, "the metrics have three steps", func(ctx context.Context) error {
		request := client.Request{Method: http.MethodGet, Path: series.Path, Query: "subject=node/" + agentName}
		if err := a.API.Do(ctx, request, &charts); err != nil {
			return err
		}
		if len(charts.Series) == 0 || math.IsNaN(float64(charts.Series[0].Values[len(charts.Series[0].Values)-3])) {
			return errors.New("they have fewer")
		}
		return nil
	})
	if err != nil {
		return err
	}
	var page json.RawMessage
	request := client.Request{Method: http.MethodGet, Path: historyapi.Path, Query: "namespace=notes&fields=true&limit=2000"}
	if err := a.API.Do(ctx, request, &page); err != nil {
		return err
	}
	a.facts.Time = time.Now()
	return errors.Join(a.addJSON("app/charts.json", charts), a.addJSON("app/changes.json", page))
}

func (a *appCluster) readObjects(ctx context.Context) error {
	var project corev1.Namespace
	if err := a.API.Get(ctx, harness.Namespaces, "", "notes", &project); err != nil {
		return err
	}
	a.facts.NamespaceUID = string(project.UID)
	a.facts.ClusterID = a.Identity().Trust().ClusterID()

	var volumes struct{ Items []json.RawMessage }
	if err := get(ctx, a.API, client.Path(copies.Resource, "", "", ""), &volumes); err != nil {
		return err
	}
	all := objects{}
	if err := all.read(ctx, a.API, "/api/v1/secrets"); err != nil {
		return err
	}
	images, err := listImages(ctx, filepath.Join(a.Local.RunDir(agentName), "images", "control.sock"))
	if err != nil {
		return err
	}
	return errors.Join(a.addJSON("app/facts.json", a.facts), a.addJSON("app/volumes.json", volumes.Items),
		a.addJSON("app/objects.json", all), a.addJSON("app/images.json", images))
}

// moveToLoopback stops both hosts, and gives them addresses of loopback, because the server of a test will try to reach them.
func (a *appCluster) moveToLoopback(ctx context.Context) error {
	if err := a.Local.Stop(ctx, agentName); err != nil {
		return err
	}
	patch := []byte(`{"status":{"addresses":[{"type":"InternalIP","address":"127.72.0.2"}]}}`)
	nodes := corev1.SchemeGroupVersion.WithResource("nodes")
	if err := a.API.Patch(ctx, nodes, "", agentName, "status", types.MergePatchType, patch, &corev1.Node{}); err != nil {
		return err
	}
	if err := a.Local.Stop(ctx, serverName); err != nil {
		return err
	}
	moved := &releasedServer{recording: a.recording, dir: a.scratch}
	if err := os.Symlink(a.Local.DataDir(serverName), moved.data("")); err != nil {
		return err
	}
	if err := moved.start(ctx); err != nil {
		moved.kill()
		return err
	}
	if err := moved.process.Process.Signal(os.Interrupt); err != nil { // unlike a kill, this lets it save the history
		return err
	}
	if err := moved.process.Wait(); err != nil {
		return err
	}
	return moved.makeSnapshot(ctx) // a server that replayed the log would find the old addresses there
}

func (a *appCluster) addFiles() error {
	agent := a.Local.DataDir(agentName)
	return errors.Join(
		a.addTree("app/server", a.Local.DataDir(serverName)),
		a.addTree("app/project", manifest("project")),
		a.addTree(path.Join("app/agent", copies.DirName), filepath.Join(agent, copies.DirName)),
		a.addTree(path.Join("app/agent", logstore.DirName), filepath.Join(agent, logstore.DirName)),
		a.addMatches("app/agent", agent, "images/images/*", "images/layers/*/*"),
		a.addMatches("app", a.scratch, "volume.tar"))
}

// addTree copies all files below dir to the directory to.
func (r recording) addTree(to, dir string) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		return r.addMatches(to, dir, name)
	})
}
