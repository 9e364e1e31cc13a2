package main

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit/releasedata"
	"github.com/holt-project/holt/server/monitoring/history/series"
)

// appCluster is a cluster of the release that has run a project of holt deploy.
type appCluster struct {
	*recordedCluster
	facts releasedata.App
}

// app records a project with a sized volume, a pushed image, and the history.
func (r recording) app(ctx context.Context) error {
	return r.withCluster(ctx, map[string]string{"snapshot-interval": "0"}, func(c *recordedCluster) error {
		a := &appCluster{recordedCluster: c}
		return runSteps(ctx, a.deploy, a.pushImage, a.exportVolume, a.readHistory, a.readObjects, a.moveToLoopback, a.addFiles)
	})
}

func (a *appCluster) deploy(ctx context.Context) error {
	return a.run(ctx,
		"holt deploy --yes "+manifest("project"),
		"kubectl exec -n notes deployment/store -- toolbox write /data/note "+releasedata.Note)
}

// pushImage also leaves the log of a deleted pod, which has printed the image's file.
func (a *appCluster) pushImage(ctx context.Context) error {
	file, err := a.writeNoteImage()
	if err != nil {
		return err
	}
	err = a.run(ctx,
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
	request := client.Request{Method: http.MethodGet, Path: holtapi.PathChanges, Query: "namespace=notes&fields=true&limit=2000"}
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

func (a *appCluster) addFiles(context.Context) error {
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
