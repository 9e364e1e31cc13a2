package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

// shopCluster is a cluster of the release that somebody has operated for a while.
type shopCluster struct {
	*recordedCluster
	location string // of the backups
}

// shop records the backups of volumes and images, the trash, alerts, a sleeping app, a guarded rollout and saved releases.
func (r recording) shop(ctx context.Context) error {
	location, err := os.MkdirTemp("", "holt-formats-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(location)
	return r.withCluster(ctx, map[string]string{"backup-to": location}, func(c *recordedCluster) error {
		s := &shopCluster{recordedCluster: c, location: location}
		return runSteps(ctx, s.deployTwice, s.fillVolumes, s.rejectRollout, s.awaitAlert, s.backUp, s.readObjects,
			s.moveToLoopback, s.addFiles)
	})
}

func (s *shopCluster) project() string { return filepath.Join(s.scratch, "shop") }

// deployTwice leaves two saved releases, which differ in their password.
func (s *shopCluster) deployTwice(ctx context.Context) error {
	if err := os.CopyFS(s.project(), os.DirFS(manifest("shop"))); err != nil {
		return err
	}
	for _, password := range []string{releasedata.FirstPassword, releasedata.SecondPassword} {
		variables := "SECONDS_TO_SLEEP=86400\nPASSWORD=" + password + "\n"
		if err := os.WriteFile(filepath.Join(s.project(), ".env"), []byte(variables), 0o600); err != nil {
			return err
		}
		if err := s.run(ctx, "holt deploy --yes "+s.project()); err != nil {
			return err
		}
	}
	return s.run(ctx, "kubectl wait -n shop pods --for=delete -l app.kubernetes.io/name=wiki --timeout=2m")
}

func (s *shopCluster) fillVolumes(ctx context.Context) error {
	return s.run(ctx,
		"kubectl apply -f "+manifest("shop.yaml"),
		"kubectl wait pod/dumped pod/trashed --for=condition=Ready --timeout=2m",
		"kubectl exec -n shop deployment/store -- toolbox write /data/note "+releasedata.Note,
		"kubectl exec dumped -- toolbox write /data/note "+releasedata.Note,
		"kubectl exec trashed -- toolbox write /data/note "+releasedata.Note,
		"kubectl delete pod/trashed pvc/trashed")
}

func (s *shopCluster) rejectRollout(ctx context.Context) error {
	return s.run(ctx,
		"kubectl rollout status deployment/guarded",
		`kubectl patch deployment/guarded -p {"spec":{"template":{"spec":{"containers":[{"name":"main","args":["exit","1"]}]}}}}`,
		`kubectl wait deployment/guarded --for=jsonpath={.status.conditions[?(@.type=="holt.dev/Guard")].reason}=Rejected --timeout=2m`)
}

// awaitAlert waits until a receiver has been told of the rejected rollout.
func (s *shopCluster) awaitAlert(ctx context.Context) error {
	gateway, err := s.Gateway()
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(gateway.String(), "0"))
	if err != nil {
		return err
	}
	receiver := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Minute}
	defer receiver.Close()
	go func() { _ = receiver.Serve(listener) }() // Close ends it

	if err := s.run(ctx, "holt alerts add --name team -n default http://"+listener.Addr().String()+"/alerts"); err != nil {
		return err
	}
	return harness.AwaitCommand(ctx, "the receiver has an open problem", func(ctx context.Context) error {
		var settings holtapi.AlertSettings
		if err := get(ctx, s.API, holtapi.PathAlerts, &settings); err != nil {
			return err
		}
		if settings.Receivers[0].Open == 0 {
			return errors.New("it has none")
		}
		return nil
	})
}

func (s *shopCluster) backUp(ctx context.Context) error {
	image, err := s.writeNoteImage()
	if err != nil {
		return err
	}
	return s.run(ctx, "holt push "+image, "holt volume backup -A")
}

func (s *shopCluster) readObjects(ctx context.Context) error {
	all, err := allObjects(ctx, s.API)
	if err != nil {
		return err
	}
	var alerts json.RawMessage
	if err := get(ctx, s.API, holtapi.PathAlerts, &alerts); err != nil {
		return err
	}
	return errors.Join(s.addJSON("shop/objects.json", all), s.addJSON("shop/alerts.json", alerts))
}

func (s *shopCluster) addFiles(context.Context) error {
	return errors.Join(
		s.addTree("shop/server", s.Local.DataDir(serverName)),
		s.addTree("shop/agent/volumes", filepath.Join(s.Local.DataDir(agentName), "volumes")),
		s.addTree("shop/location", s.location),
		s.addTree("shop/project", s.project()))
}
