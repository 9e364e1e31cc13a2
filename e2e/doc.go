// Package e2e has tests only: they start real clusters of several hosts on this machine and drive them with the real
// kubectl, as a user would, while hosts lose their power, processes are killed and images or tokens are wrong.
//
//	testdata/smoke.txtar      the smoke test of make test
//	testdata/shared/*.txtar   scripts that need a cluster and leave it whole; all share one, each in its own namespace
//	testdata/own/*.txtar      scripts that take hosts away; each has a cluster of its own
//	testdata/released/*.txt   the routes, resources and metrics that must stay
//	threats*_test.go          one subtest for each row of the threat model in SECURITY.md
//	*_test.go                 tests that need load, concurrency, or another client than kubectl
//
// A script is text for rogpeppe/go-internal/testscript, with the further commands below. An exclamation mark before
// kubectl, holt, helm or toolbox means that the command must fail.
//
//	kubectl ARGS              the real kubectl; its kubeconfig is the script's: its cluster, its namespace
//	holt ARGS                 the binary under test
//	helm ARGS                 the real helm, with kubectl's kubeconfig
//	eventually REGEXP CMD     repeat a command until its standard output matches, for a minute at most
//	capture VARIABLE CMD      set an environment variable to what a command prints
//	expand FILE               put the environment's values in the place of the variables in a file
//	toolbox NAME ARGS         run the toolbox image to its end in a pod of that name; its log is the standard output
//	ask URL N                 ask whoami until N different pods have answered; prints each pod and how often it did
//	crowd ADDRESS SITE N PODS keep N requests to a whoami open until PODS different pods have answered
//	host VERB NAME            kill, killprocess, start, stop, pause, resume, cut or heal a host; leader names the leader
//	on-disk TEXT              look for a text in all files that the servers keep; ! on-disk wants it nowhere
//	same-state                wait until all servers have the same digest of the same revision
//
// The environment of a script:
//
//	NAMESPACE, CLUSTER        the names of its namespace and of its local cluster
//	EXAMPLES, KUBECTL         the folders of the examples and of kubectl
//	WHOAMI                    examples/whoami.yaml with the imported image
//	NODE1, NODE2              the agents' addresses
//	MANIFESTS, RUN1           the first agent's folder of static pods, and its --run-dir
//	SERVER1, URL1             the first server's address and URL
//	HOST                      the host that the last host command named
//	LIVES, IDENTITIES         formats for kubectl get -o: the start times of containers, and the UIDs of objects
//	ALL                       a list of kinds for kubectl get
//
// Each test begins with alone, sideBySide or mostlyWaiting, which skip it under -short and without root. The tests that call
// alone run first, one after the other. The others have clusters of their own and run side by side, the longest first: one
// for each core and more while the machine is idle, or as many as -parallel says.
// They must not use t.Setenv, and must not keep a processor busy for long.
//
// Other local clusters may run meanwhile. Clusters are named e2e-PID-N. A run first removes the clusters of killed runs.
package e2e
