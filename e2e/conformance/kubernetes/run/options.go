package main

import (
	"errors"
	"flag"
	"os/exec"
	"path/filepath"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

// autoscalingAgents makes room for the tests of autoscaling, whose pods request far more CPU than they use.
const autoscalingAgents = 10

const usage = `usage: suite -suite DIRECTORY (-focus REGEXP | -list FILE) [OPTIONS] [-- FLAGS]
       suite -suite DIRECTORY -pack
run with -help to see the options`

// options are what the command line asks for.
type options struct {
	suite    string // the directory of e2e.test
	out      string // the directory of the report
	size     harness.Size
	parallel int    // how many tests run at once
	cloud    bool   // see likeInCloud
	storage  bool   // see installDriver
	scaling  bool   // see autoscalingAgents
	isolated bool   // see runIsolated
	lists    string // see checkCoverage

	kubeconfig string // an existing cluster to test instead of a local one
	packOnly   bool   // pack the images for such a cluster, and run no test

	selection
	flags []string // more flags for e2e.test
}

func parse(args []string) (options, error) {
	var o options
	flags := flag.NewFlagSet("suite", flag.ContinueOnError)
	flags.StringVar(&o.suite, "suite", "", "directory that make suite has filled")
	flags.StringVar(&o.out, "out", "bin/conformance", "directory for the report")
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
	flags.StringVar(&o.kubeconfig, "kubeconfig", "", "test this cluster instead of a local one; it must have the images of -pack")
	flags.BoolVar(&o.packOnly, "pack", false, "only pack the images, and print their directory")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	o.flags = flags.Args()
	hasSelection := (o.focus == "") != (o.list == "")
	if o.suite == "" || o.parallel < 1 || hasSelection == o.packOnly {
		return o, errors.New(usage)
	}
	if o.kubeconfig != "" && (o.cloud || o.storage || o.scaling || o.isolated) {
		return o, errors.New("-like-cloud, -storage, -autoscaling and -isolated need a local cluster; leave out -kubeconfig")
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
	if o.kubeconfig != "" {
		o.kubeconfig, err = filepath.Abs(o.kubeconfig)
		if err != nil {
			return o, err
		}
	}
	o.out, err = filepath.Abs(o.out) // ginkgo runs the tests in the suite's directory
	return o, err
}
