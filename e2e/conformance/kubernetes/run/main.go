package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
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
	"github.com/holt-project/holt/internal/localcluster"
)

// namePrefix begins the names of the local clusters of this command.
const namePrefix = "conformance-"

// patience bounds the removal of the cluster, and how long an interrupted suite may take to end by itself.
const patience = 2 * time.Minute

// autoscalingAgents makes room for the tests of autoscaling, whose pods request far more CPU than they use.
const autoscalingAgents = 10

func main() {
	harness.Main("suite", func(ctx context.Context) error { return run(ctx, os.Args[1:], os.Stdout) })
}

// options are what the command line asks for.
type options struct {
	suite    string // the folder of e2e.test
	out      string // the folder of the report
	size     harness.Size
	parallel int    // how many tests run at once
	cloud    bool   // see likeInCloud
	storage  bool   // see installDriver
	scaling  bool   // see autoscalingAgents
	isolated bool   // see runIsolated
	lists    string // see checkCoverage
	selection
	flags []string // more flags for e2e.test
}

func parse(args []string) (options, error) {
	var o options
	flags := flag.NewFlagSet("suite", flag.ContinueOnError)
	flags.StringVar(&o.suite, "suite", "", "folder that make suite has filled")
	flags.StringVar(&o.out, "out", "bin/conformance", "folder for the report")
	flags.StringVar(&o.focus, "focus", "", "regular expression: run the tests whose full names match")
	flags.StringVar(&o.list, "list", "", "file with the full names of the tests to run")
	flags.IntVar(&o.size.Servers, "servers", 3, "number of servers")
	flags.IntVar(&o.size.Agents, "agents", 2, "number of agents; the suite wants at least two")
	flags.StringVar((*string)(&o.size.IPFamily), "ip-family", "", "ipv4 (the default), ipv6 or dual")
	flags.BoolVar(&o.cloud, "like-cloud", false, "six agents in three zones, and the suite on an IPv4 host outside their network")
	flags.BoolVar(&o.storage, "storage", false, "three agents with the CSI test driver, in namespaces of their own; needs make suite-storage")
	flags.BoolVar(&o.scaling, "autoscaling", false, "ten agents, with only the images that the tests of autoscaling run")
	flags.BoolVar(&o.isolated, "isolated", false, "run in separate PID, mount and network namespaces; -storage implies it")
	flags.StringVar(&o.lists, "covered-by", "", "first check that the lists in this directory account for every test of the suite")
	flags.IntVar(&o.parallel, "parallel", 1, "number of tests that run at once; [Serial] tests run alone, after the others")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	o.flags = flags.Args()
	if o.suite == "" || o.parallel < 1 || (o.focus == "") == (o.list == "") {
		return o, errors.New("usage: suite -suite FOLDER (-focus REGEXP | -list FILE) [-parallel N] [-out FOLDER] [-servers N] [-agents N] " +
			"[-ip-family FAMILY] [-like-cloud] [-storage] [-autoscaling] [-isolated] [-covered-by DIRECTORY] [-- FLAGS]")
	}
	o.size.LoadBalancers = true
	o.size.AgentFlags = map[string]string{"allowed-external-ips": "203.0.113.0/24,2001:db8::/32"} // which the tests use
	if crun, err := exec.LookPath("crun"); err == nil {
		o.size.AgentFlags["runtime"] = "test-handler=" + crun // a test of RuntimeClasses expects this handler
	}
	if o.cloud {
		o.size.Agents = max(o.size.Agents, cloudAgents)
		o.size.IPFamily = localcluster.IPv4
	}
	if o.storage {
		o.size.Agents = max(o.size.Agents, storageAgents)
		o.isolated = true
	}
	if o.scaling {
		o.size.Agents = max(o.size.Agents, autoscalingAgents)
	}
	var err error
	o.out, err = filepath.Abs(o.out) // ginkgo runs the tests in the suite's folder
	return o, err
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	o, err := parse(args)
	if err != nil {
		return err
	}
	pid := os.Getenv(outerPIDEnv)
	if pid != "" {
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
	if programs.Images, err = o.pack(ctx); err != nil {
		return fmt.Errorf("packing the suite's images: %w", err)
	}
	if err := harness.RemoveLeftovers(ctx, namePrefix); err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(out, nil))
	c, err := harness.Up(ctx, programs, namePrefix+cmp.Or(pid, strconv.Itoa(os.Getpid())), o.size, log)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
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
	measured := o.beginResult()
	var failure error
	if o.cloud {
		failure = likeInCloud(ctx, c, func() error { return o.test(ctx, c, tests.pattern) })
	} else {
		failure = o.test(ctx, c, tests.pattern)
	}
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
func (o options) test(ctx context.Context, c *harness.Cluster, pattern string) (err error) {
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
		"-kubeconfig=" + c.Local.Kubeconfig(), "-kubectl-path=" + c.Programs().Kubectl, "-provider=skeleton",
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
	cmd.WaitDelay = patience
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
