package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
)

// namePrefix begins the names of the local clusters of this command.
const namePrefix = "gateway-suite-"

type options struct{ suite, focus, definitions, version string }

func main() {
	var o options
	flag.StringVar(&o.suite, "suite", "bin/gateway", "folder of conformance.test and echo-basic")
	flag.StringVar(&o.focus, "focus", "", "regular expression: run the tests whose names match")
	flag.StringVar(&o.definitions, "definitions", "", "folder of official definitions to apply over the built-in ones")
	flag.StringVar(&o.version, "version", "dev", "Holt's version, for the report")
	flag.Parse()
	harness.Main("gatewaysuite", func(ctx context.Context) error { return run(ctx, o) })
}

func run(ctx context.Context, o options) (err error) {
	programs, err := harness.FindPrograms()
	if err != nil {
		return err
	}
	if o.suite, err = filepath.Abs(o.suite); err != nil {
		return err
	}
	if programs.Images, err = pack(o.suite); err != nil {
		return fmt.Errorf("packing the images: %w; run make conformance-gateway", err)
	}
	if err := harness.RemoveLeftovers(ctx, namePrefix); err != nil {
		return err
	}
	c, err := harness.Up(ctx, programs, fmt.Sprint(namePrefix, os.Getpid()), harness.Size{Servers: 1, Agents: 2}, slog.Default())
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
		defer cancel()
		err = errors.Join(err, c.Down(ctx))
	}()
	machine, err := c.Gateway()
	if err != nil {
		return err
	}
	address := func(last byte) string {
		b := machine.As4()
		b[3] = last
		return netip.AddrFrom4(b).String()
	}
	if err := kubectl(ctx, c, "create", "configmap", "--namespace=kube-system", loadbalancer.RangesConfigMap,
		"--from-literal=default="+address(128)+"-"+address(199), "--from-literal=static="+address(200)); err != nil {
		return err
	}
	if err := o.applyDefinitions(ctx, c); err != nil {
		return err
	}
	return o.test(ctx, c, "-usable-address="+address(200), "-unusable-address="+address(201))
}

func kubectl(ctx context.Context, c *harness.Cluster, args ...string) error {
	cmd := exec.CommandContext(ctx, c.Programs().Kubectl, append(args, "--kubeconfig="+c.Local.Kubeconfig())...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}

func (o options) applyDefinitions(ctx context.Context, c *harness.Cluster) error {
	if o.definitions == "" {
		return nil
	}
	files, err := filepath.Glob(filepath.Join(o.definitions, "gateway.networking.k8s.io_*.yaml"))
	if err != nil {
		return err
	}
	args := []string{"apply", "--server-side"}
	for _, file := range files {
		args = append(args, "--filename="+file)
	}
	return kubectl(ctx, c, args...)
}

// test runs the suite, and prints its report and the failed tests.
func (o options) test(ctx context.Context, c *harness.Cluster, flags ...string) error {
	log := filepath.Join(o.suite, "conformance.log")
	report := filepath.Join(o.suite, "report.yaml")
	if err := os.RemoveAll(report); err != nil {
		return err
	}
	output, err := os.Create(log)
	if err != nil {
		return err
	}
	const project = "https://github.com/holt-project/holt"
	cmd := exec.CommandContext(ctx, filepath.Join(o.suite, "conformance.test"), append(flags,
		"-test.v", "-test.timeout=1h", "-test.parallel=8", "-test.run=TestConformance/("+o.focus+")", "-gateway-class=holt",
		"-conformance-profiles=GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS", "-cleanup-base-resources=false", "-report-output="+report,
		"-organization=holt-project", "-project=holt", "-url="+project, "-contact="+project+"/issues", "-version="+o.version)...)
	cmd.Env = []string{"KUBECONFIG=" + c.Local.Kubeconfig()}
	cmd.Stdout = output
	cmd.Stderr = output
	fmt.Println("the suite's output:", log)
	failure := errors.Join(cmd.Run(), output.Close())
	text, errReport := os.ReadFile(report)
	fmt.Print(string(text))
	text, err = os.ReadFile(log)
	for _, line := range regexp.MustCompile(`--- FAIL: .*`).FindAll(text, -1) {
		fmt.Println(string(line))
	}
	return errors.Join(failure, errReport, err)
}
