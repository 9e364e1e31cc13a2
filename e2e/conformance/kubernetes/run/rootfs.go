package main

import (
	"debug/elf"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"strings"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// environment is that of all images.
var environment = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}

// busybox is where Debian's busybox-static has it.
const busybox = "/bin/busybox"

// basePrograms are the Debian programs that stand in for the base image, which is Alpine or Debian.
const basePrograms = `[ awk base64 basename bash blockdev cat chgrp chmod chown cp cut date dd df dirname du echo env expr false find
	getent grep gzip head hostname id ipcmk ipcs kill ln ls md5sum mkdir mkfifo mknod mktemp mount mv nohup nproc nsenter od pgrep
	printenv printf ps pwd readlink realpath rm rmdir sed seq sha256sum sleep sort stat stty sync sysctl tail tar tee test
	timeout touch tr true tty umount uname uniq wc whoami xargs yes`

// networkPrograms are what the tests call in agnhost and glibc-dns-testing.
const networkPrograms = `curl dig ip nc.openbsd nslookup ss wget`

// Accounts: agnhost's image has a user that belongs to a group. In busybox, tests expect ls to print the group 1000 as a number.
const (
	passwd = "root:x:0:0:root:/:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n" +
		"user-defined-in-image:x:1000:1000::/home/user-defined-in-image:/bin/sh\n"
	busyboxGroup = "root:x:0:\nnogroup:x:65534:\n"
	group        = busyboxGroup + "user-defined-in-image:x:1000:\ngroup-defined-in-image:x:50000:user-defined-in-image\n"
)

// skeleton has the files and folders that every base image has.
func skeleton() ociarchive.Layer {
	return ociarchive.Layer{
		"/etc/passwd":                  {Data: []byte(passwd)},
		"/etc/group":                   {Data: []byte(group)},
		"/etc/nsswitch.conf":           {Data: []byte("hosts: files dns\n")},
		"/home/user-defined-in-image/": {},
		"/tmp/":                        {Mode: 0o1777},
		"/var/tmp/":                    {Mode: 0o1777},
	}
}

// busyboxShell is /bin/sh of the busybox image. The real image's shell passes on variables with names such as data-1, and
// Debian's older busybox drops them. So bash takes over for such an environment. It cannot do so always, because other tests
// expect the messages of busybox.
const busyboxShell = `#!/usr/bin/bash
while IFS= read -r -d '' entry; do
	[[ $entry =~ ^[A-Za-z_][A-Za-z0-9_]*= ]] || exec -a "$0" /usr/bin/bash "$@"
done </proc/self/environ
exec -a "$0" /usr/lib/busybox/sh "$@"
`

// busyboxLayer has busybox under all its names.
func busyboxLayer() (ociarchive.Layer, error) {
	if err := mustBeStatic(busybox); err != nil {
		return nil, err
	}
	out, err := exec.Command(busybox, "--list").Output()
	if err != nil {
		return nil, fmt.Errorf("asking busybox for its commands: %w", err)
	}
	layer := skeleton()
	layer["/etc/group"] = ociarchive.File{Data: []byte(busyboxGroup)}
	layer["/bin/busybox"] = ociarchive.File{Source: busybox, Mode: 0o755}
	layer["/usr/bin/env"] = ociarchive.File{Link: "/bin/busybox"}
	for _, name := range strings.Fields(string(out)) {
		if name != "busybox" {
			layer["/bin/"+name] = ociarchive.File{Link: "busybox"}
		}
	}
	layer["/bin/sh"] = ociarchive.File{Data: []byte(busyboxShell), Mode: 0o755}
	layer["/usr/lib/busybox/sh"] = ociarchive.File{Link: "/bin/busybox"}
	return layer, debianimage.AddPrograms(layer, "bash")
}

func mustBeStatic(program string) error {
	f, err := elf.Open(program)
	if err != nil {
		return fmt.Errorf("%w; install busybox-static", err)
	}
	defer f.Close()
	if libraries, err := f.ImportedLibraries(); err != nil || len(libraries) > 0 {
		return errors.Join(err, fmt.Errorf("%s is not static; install busybox-static", program))
	}
	return nil
}

// debianLayers returns a small Debian, and a layer on top of it with the network programs.
func debianLayers() (base, network ociarchive.Layer, err error) {
	base = skeleton()
	base["/bin"] = ociarchive.File{Link: "usr/bin"}
	base["/sbin"] = ociarchive.File{Link: "usr/bin"}
	// The tests are written for Alpine's shell. Unlike dash, bash accepts its extensions and passes on names such as data-1.
	base["/usr/bin/sh"] = ociarchive.File{Link: "bash"}
	if err := debianimage.AddPrograms(base, basePrograms); err != nil {
		return nil, nil, err
	}
	network = ociarchive.Layer{"/usr/bin/nc": {Link: "nc.openbsd"}, "/usr/bin/netstat": {Source: busybox, Mode: 0o755}}
	if err := debianimage.AddPrograms(network, networkPrograms); err != nil {
		return nil, nil, err
	}
	if _, err := exec.LookPath("iperf"); err == nil { // only make conformance-rest installs it
		if err := debianimage.AddPrograms(network, "iperf"); err != nil {
			return nil, nil, err
		}
	}
	maps.DeleteFunc(network, func(name string, _ ociarchive.File) bool { return base[name].Source != "" })
	return base, network, nil
}
