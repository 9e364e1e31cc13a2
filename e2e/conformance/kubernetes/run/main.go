package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/holt-project/holt/e2e/harness"
)

// namePrefix begins the names of the local clusters of this command.
const namePrefix = "conformance-"

// stopTimeout bounds the removal of the cluster, and how long an interrupted suite may take to end by itself.
const stopTimeout = 2 * time.Minute

func main() {
	harness.Main("suite", func(ctx context.Context) error { return run(ctx, os.Args[1:], os.Stdout) })
}

func run(ctx context.Context, args []string, out io.Writer) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if o.packOnly {
		dir, err := o.pack(ctx)
		if err != nil {
			return fmt.Errorf("packing the suite's images: %w", err)
		}
		_, err = fmt.Fprintln(out, dir)
		return err
	}
	if os.Getenv(outerPIDEnv) != "" {
		if err := isolate(); err != nil {
			return fmt.Errorf("isolating the run: %w", err)
		}
	} else if o.isolated {
		return runIsolated(ctx, args)
	}
	tests, err := o.read()
	if err != nil {
		return err
	}
	if o.lists != "" {
		all, err := allTests(ctx, o.suite)
		if err != nil {
			return err
		}
		if err := checkCoverage(all, o.lists); err != nil {
			return err
		}
	}
	programs, err := harness.FindPrograms()
	if err != nil {
		return err
	}
	if o.kubeconfig == "" {
		return o.runOnLocalCluster(ctx, programs, tests, out)
	}
	return o.judge(ctx, tests, out, func() error { return o.test(ctx, o.kubeconfig, programs.Kubectl, tests.pattern) })
}

// runOnLocalCluster starts a cluster with the suite's images, tests it and removes it.
func (o options) runOnLocalCluster(ctx context.Context, programs harness.Programs, tests selected, out io.Writer) (err error) {
	programs.Images, err = o.pack(ctx)
	if err != nil {
		return fmt.Errorf("packing the suite's images: %w", err)
	}
	if err := harness.RemoveLeftovers(ctx, namePrefix); err != nil {
		return err
	}
	name := namePrefix + cmp.Or(os.Getenv(outerPIDEnv), strconv.Itoa(os.Getpid()))
	c, err := harness.Up(ctx, programs, name, o.size, slog.New(slog.NewTextHandler(out, nil)))
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		err = errors.Join(err, c.Down(ctx))
	}()
	if o.storage {
		definition, err := o.installDriver(ctx, c)
		if err != nil {
			return fmt.Errorf("installing the test driver: %w", err)
		}
		o.flags = append(o.flags, definition)
	}
	test := func() error { return o.test(ctx, c.Local.Kubeconfig(), programs.Kubectl, tests.pattern) }
	if o.cloud {
		return o.judge(ctx, tests, out, func() error { return likeInCloud(ctx, c, test) })
	}
	return o.judge(ctx, tests, out, test)
}

// judge calls test, prints the report that it leaves, and returns an error unless all selected tests ended as expected.
func (o options) judge(ctx context.Context, tests selected, out io.Writer, test func() error) error {
	measured := o.beginResult()
	failure := test()
	if ctx.Err() != nil {
		// what did not run is not missing
		failure = errors.Join(ctx.Err(), failure)
		tests.names = nil
	}
	report, err := readReport(o.junit())
	if err != nil {
		return errors.Join(failure, fmt.Errorf("%w; see %s", err, o.output()))
	}
	report.excuse(tests.differences)
	if err := report.print(out); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(out, "\nthe whole output: %s\nJUnit: %s\n", o.output(), o.junit()); err != nil {
		return err
	}
	return errors.Join(report.verdict(), report.missing(tests.names), failure, o.saveResult(measured, report))
}

// test runs the suite on a cluster. The suite's own exit status is 1 when a test failed, which the report tells better.
func (o options) test(ctx context.Context, kubeconfig, kubectl, pattern string) (err error) {
	if err := os.RemoveAll(o.out); err != nil {
		return err
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	output, err := os.Create(o.output())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, output.Close()) }()
	args := []string{
		"run", fmt.Sprintf("-procs=%d", o.parallel), "-timeout=24h", "-v", "-no-color", "-silence-skips", "-focus=" + pattern,
		filepath.Join(o.suite, "e2e.test"), "--",
		"-kubeconfig=" + kubeconfig, "-kubectl-path=" + kubectl, "-provider=skeleton",
		"-report-dir=" + o.out, "-e2e-output-dir=" + o.out, "-disable-log-dump",
		fmt.Sprint("-num-nodes=", o.size.Agents), // of parallel processes, only the first counts the nodes itself
	}
	cmd := exec.CommandContext(ctx, filepath.Join(o.suite, "ginkgo"), append(args, o.flags...)...)
	cmd.Stdout = output
	cmd.Stderr = output
	// At the first interrupt the suite removes what its test made, and writes its report.
	// ginkgo passes no signal on, so its whole process group gets the interrupt.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = stopTimeout
	var status *exec.ExitError
	err = cmd.Run()
	if errors.As(err, &status) && status.ExitCode() == 1 {
		return nil
	}
	return err
}

func (o options) output() string { return filepath.Join(o.out, "e2e.log") }

// junit is the file that e2e.test writes into its -report-dir.
func (o options) junit() string { return filepath.Join(o.out, "junit_01.xml") }
