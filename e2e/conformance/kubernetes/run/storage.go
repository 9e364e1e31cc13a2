package main

import (
	"context"
	_ "embed"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/csidriver"
	"github.com/holt-project/holt/e2e/harness"
)

// storageAgents puts two nodes into one zone and the third into another, as the tests of topology need.
const storageAgents = 3

var (
	//go:embed testdriver.yaml
	testDriver []byte
	//go:embed pullpolicy.yaml
	pullPolicy []byte
)

func (o options) driver() csidriver.Options {
	return csidriver.Options{Program: filepath.Join(o.suite, "csi"), Sidecars: o.suite, AttachLimit: 16, RemoteNode: "agent-3"}
}

// installDriver prepares the cluster for the tests of storage, and returns the flag that describes the driver to the suite.
func (o options) installDriver(ctx context.Context, c *harness.Cluster) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if _, err := o.driver().Install(ctx, c); err != nil {
		return "", err
	}
	policy := filepath.Join(c.Local.Dir(), "pullpolicy.yaml")
	definition := filepath.Join(c.Local.Dir(), "testdriver.yaml")
	if err := os.WriteFile(policy, pullPolicy, 0o600); err != nil {
		return "", err
	}
	if _, err := c.Kubectl(ctx, "apply", "-f", policy); err != nil {
		return "", err
	}
	return "-storage.testdriver=" + definition, os.WriteFile(definition, testDriver, 0o600)
}
