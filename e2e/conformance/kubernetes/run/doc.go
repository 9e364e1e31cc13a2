// Command suite runs Kubernetes' own tests against a local cluster. `make conformance` calls it.
//
// It needs the folder that `make suite` fills: e2e.test, ginkgo, and the programs and files of the tests' images. From these
// and Debian's programs it packs stand-in images, under the names that e2e.test asks for. Images that need etcd or NFS
// are left out, and their tests fail to pull them. The cluster is removed at the end, also after an interrupt.
//
// -focus or -list selects the tests. A list has one full name a line; empty lines and lines that begin with # are skipped.
// "differs:" before a name marks a true difference, which the comment above explains. That test runs, and may fail.
// All tests share one cluster. -parallel N runs N tests at once, and then the [Serial] tests alone. Arguments after -- go
// to e2e.test.
//
// -storage is for the tests of volumes, and needs `make suite-storage`. It installs the CSI test driver with the real side
// containers. The cluster and the suite then have processes, mounts and a network of their own.
//
// -isolated gives any run such namespaces. -autoscaling starts enough agents for the CPU that those tests request.
// -covered-by first checks that every test of the suite is in a list, or has a reason in left-out.txt.
//
// -kubeconfig tests an existing cluster, such as the virtual machine of `make vm-conformance`. Its nodes must have imported the
// images, which -pack prepares.
//
// The command prints one line for each test, and leaves the whole output and a JUnit file in the folder of -out. It exits
// with 1 if a test has failed, or if the list names an unknown test.
package main
