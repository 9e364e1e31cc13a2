package diagnosis

import (
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// hint is a setting of a pod that would cause an error in its log. It never quotes the log.
type hint struct{ cause, next string }

// logRules pair the wording of the kernel's errors, as common runtimes print them, with the settings that cause them. The
// phrases are in lowercase.
var logRules = []struct {
	phrases []string
	explain func(failingLine) hint
}{
	{[]string{"read-only file system"}, failingLine.readOnly},
	{[]string{"permission denied", "operation not permitted", "eacces"}, failingLine.denied},
	{[]string{"no such file", "not found", "cannot find", "does not exist", "enoent"}, failingLine.missingFile},
	{[]string{"is a directory"}, failingLine.directory},
	{[]string{"no space left", "shared memory"}, failingLine.sharedMemory},
	{[]string{"address already in use", "address in use", "eaddrinuse"}, failingLine.portInUse},
	{[]string{"connection refused", "econnrefused"}, failingLine.localhost},
	{[]string{"connection refused", "no route to host", "timed out", "timeout"}, failingLine.formerPod},
	{[]string{"exec format error"}, failingLine.wrongFormat},
	{[]string{"tcp://"}, failingLine.serviceLink},
}

// failingLine is a line in the log of a failing container.
type failingLine struct {
	text      string
	pod       *corev1.Pod
	container *corev1.Container
	view      fsm.View
}

// ExplainLog gives an unexplained finding a possible cause, if a setting of the pod fits an error in the log that has been read.
func ExplainLog(view fsm.View, namespace string, f *holtapi.Finding) {
	if f.Unexplained == "" || f.Log == nil || f.ResolvesItself {
		return
	}
	o, exists := view.Get(fsm.Key{Resource: pods, Namespace: namespace, Name: f.Log.Pod})
	if !exists {
		return
	}
	pod := o.Value.(*corev1.Pod)
	all := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	i := slices.IndexFunc(all, func(c corev1.Container) bool { return c.Name == f.Log.Container })
	if i < 0 {
		return
	}
	for _, text := range slices.Backward(f.Log.Lines) {
		if h := hintFor(failingLine{text, pod, &all[i], view}); h.cause != "" {
			f.Log.Suspect = plaintext.ShortLine(h.cause, holtapi.MaxDiagnosisText)
			f.Cause = holtapi.WithPossibleCause(f.Cause, h.cause)
			f.Next = plaintext.ShortLine(h.next+f.AfterFix, holtapi.MaxDiagnosisText)
			return
		}
	}
}

func hintFor(line failingLine) hint {
	for _, rule := range logRules {
		if !mentions(line.text, rule.phrases) {
			continue
		}
		if h := rule.explain(line); h.cause != "" {
			return h
		}
	}
	return hint{}
}

// mentionsPath reports whether the line has an absolute path that is the directory, or is below it.
func (l failingLine) mentionsPath(directory string) bool {
	directory = path.Clean(directory)
	words := strings.FieldsFunc(l.text, func(r rune) bool { return strings.ContainsRune(" \t\"'`‘’:,()[]<>=", r) })
	return slices.ContainsFunc(words, func(word string) bool { return word == directory || strings.HasPrefix(word, directory+"/") })
}

// mount returns the innermost mount that covers a path in the line, and its volume. Both are nil if there is none.
func (l failingLine) mount() (mount *corev1.VolumeMount, volume *corev1.Volume) {
	for _, m := range l.container.VolumeMounts {
		i := slices.IndexFunc(l.pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
		if i >= 0 && l.mentionsPath(m.MountPath) && (mount == nil || len(m.MountPath) > len(mount.MountPath)) {
			mount = &m
			volume = &l.pod.Spec.Volumes[i]
		}
	}
	return mount, volume
}

func holdsSettings(v *corev1.Volume) bool {
	return v.ConfigMap != nil || v.Secret != nil || v.Projected != nil || v.DownwardAPI != nil
}

func (l failingLine) security() corev1.SecurityContext {
	return ptr.Deref(l.container.SecurityContext, corev1.SecurityContext{})
}

func (l failingLine) readOnly() hint {
	switch mount, volume := l.mount(); {
	case mount != nil && holdsSettings(volume):
		return hint{"the volume at " + mount.MountPath + " comes from a ConfigMap or a Secret, so it is always read-only",
			"make the program write elsewhere, or let an init container copy the files into an emptyDir"}
	case mount != nil && mount.ReadOnly:
		return hint{"the volume at " + mount.MountPath + " is mounted read-only", "if the program should write there, remove readOnly from the mount"}
	case mount == nil && ptr.Deref(l.security().ReadOnlyRootFilesystem, false):
		return hint{"the container has readOnlyRootFilesystem", "mount an emptyDir at each directory to which the program writes, or a PVC if that data must last"}
	}
	return hint{}
}

func (l failingLine) denied() hint {
	if strings.Contains(strings.ToLower(l.text), "permission denied for") { // PostgreSQL's own privileges
		return hint{}
	}
	own := l.security()
	user := ptr.Deref(own.RunAsUser, ptr.Deref(ptr.Deref(l.pod.Spec.SecurityContext, corev1.PodSecurityContext{}).RunAsUser, 0))
	dropsCapabilities := own.Capabilities != nil && len(own.Capabilities.Drop) > 0
	switch mount, volume := l.mount(); {
	case user == 0 && dropsCapabilities && mentions(l.text, []string{"operation not permitted"}):
		return hint{"the container drops capabilities", "add the capabilities that the program needs, such as CHOWN, SETUID and SETGID"}
	case mount != nil && holdsSettings(volume):
		return hint{"the mode of the files at " + mount.MountPath + " does not let the program's user read or run them",
			"set the volume's defaultMode, and for a user other than root, the pod's fsGroup"}
	case mount != nil:
		return hint{"the files of the volume at " + mount.MountPath + " belong to another user than the one that runs the program",
			"run the container as their owner, set the pod's fsGroup, or change their owner in an init container"}
	case user != 0:
		return hint{fmt.Sprintf("runAsUser is %d, but the image may need root or its own user", user),
			"use an image that is built to run without root, mount an emptyDir where it writes, or remove runAsUser"}
	}
	return hint{}
}

func (l failingLine) missingFile() hint {
	const tokenDirectory = "/var/run/secrets/kubernetes.io/serviceaccount"
	switch mount, volume := l.mount(); {
	case mount == nil && l.mentionsPath(tokenDirectory):
		return hint{"the pod gets no ServiceAccount token", "if the program needs the API, set automountServiceAccountToken to true"}
	case mount == nil, mount.SubPath != "":
		return hint{}
	case holdsSettings(volume):
		return hint{"the volume at " + mount.MountPath + " has only its own keys as files, and hides the image's files there",
			"check the names of its keys; to add a single file to a directory of the image, mount it with subPath"}
	default:
		return hint{"the volume at " + mount.MountPath + " lacks that file, and hides the image's files there",
			"check that this is the right volume and mountPath; a new volume does not get the image's files, so copy those in an init container"}
	}
}

func (l failingLine) directory() hint {
	switch mount, volume := l.mount(); {
	case mount == nil || !holdsSettings(volume):
		return hint{}
	case mount.SubPath == "":
		return hint{"the volume at " + mount.MountPath + " is mounted as a directory", "to mount a single key as a file, set subPath to that key"}
	default:
		return hint{"the subPath " + mount.SubPath + " may not be a key of its volume, so it is mounted as an empty directory", "set subPath to the name of a key"}
	}
}

func (l failingLine) sharedMemory() hint {
	const shm = "/dev/shm"
	if slices.ContainsFunc(l.container.VolumeMounts, func(m corev1.VolumeMount) bool { return path.Clean(m.MountPath) == shm }) {
		return hint{}
	}
	if mount, _ := l.mount(); mount != nil {
		return hint{"the volume at " + mount.MountPath + " is full", "make the volume larger, or delete files that you do not need"}
	}
	hasClaim := slices.ContainsFunc(l.pod.Spec.Volumes, func(v corev1.Volume) bool {
		isMounted := slices.ContainsFunc(l.container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name })
		return isMounted && v.PersistentVolumeClaim != nil
	})
	if hasClaim && !l.mentionsPath(shm) && !mentions(l.text, []string{"shared memory"}) {
		return hint{"one of its volumes is full", "check the volume's usage with holt volume list, and make its PVC larger"}
	}
	return hint{"one of its file systems is full, and " + shm + " has only 64 MiB",
		"run df in the container; if " + shm + " is too small, mount an emptyDir with the medium Memory there"}
}

func (l failingLine) portInUse() hint {
	switch {
	case l.pod.Spec.HostNetwork:
		return hint{"the pod uses the host's network, where another program has that port", "use another port or node, or turn hostNetwork off"}
	case len(l.pod.Spec.Containers) > 1:
		return hint{"the containers of a pod share their ports", "make one of the containers listen on another port"}
	}
	return hint{}
}

func (l failingLine) localhost() hint {
	isLocal := mentions(l.text, []string{"localhost", "127.0.0.1", "[::1]"})
	if !isLocal || l.pod.Spec.HostNetwork || len(l.pod.Spec.Containers) > 1 {
		return hint{}
	}
	return hint{"the program connects to localhost, which is only its own pod", "if the server runs in another pod, connect to the name of its Service"}
}

// formerPod recognizes an address from a node's pod subnet that no pod has.
func (l failingLine) formerPod() hint {
	for _, text := range ipv4WithPort.FindAllString(l.text, -1) {
		peer, err := netip.ParseAddrPort(text)
		if err == nil && isFreePodAddress(l.view, peer.Addr()) {
			return hint{"the program connects to the address of a pod that no longer exists",
				"restart the program so that it looks the name up again, and make it use a Service with a cluster IP, which stays the same"}
		}
	}
	return hint{}
}

var ipv4WithPort = regexp.MustCompile(`\d+\.\d+\.\d+\.\d+:\d+`)

func isFreePodAddress(view fsm.View, addr netip.Addr) bool {
	isOfPods := false
	for o := range view.List(nodes, "") {
		for _, text := range o.Value.(*corev1.Node).Spec.PodCIDRs {
			subnet, err := netip.ParsePrefix(text)
			// The first two addresses of a subnet belong to its node.
			isOfPods = isOfPods || err == nil && subnet.Contains(addr) && subnet.Addr().Next().Less(addr)
		}
	}
	if !isOfPods {
		return false
	}
	wanted := corev1.PodIP{IP: addr.String()}
	for o := range view.List(pods, "") {
		if pod := o.Value.(*corev1.Pod); podutil.Active(pod) && slices.Contains(pod.Status.PodIPs, wanted) {
			return false
		}
	}
	return true
}

func (failingLine) wrongFormat() hint {
	return hint{"the program was built for another CPU architecture, or is a script without a #! line", nextArchitecture}
}

// serviceLink recognizes the value of a variable that every pod gets for each Service of its namespace.
func (l failingLine) serviceLink() hint {
	if !ptr.Deref(l.pod.Spec.EnableServiceLinks, true) {
		return hint{}
	}
	for o := range l.view.List(services, l.pod.Namespace) {
		address := o.Value.(*corev1.Service).Spec.ClusterIP
		if address != "" && mentions(l.text, []string{"tcp://" + address + ":", "tcp://[" + address + "]:"}) {
			variable := strings.ToUpper(strings.ReplaceAll(o.Name, "-", "_")) + "_PORT"
			return hint{"because of the Service " + o.Name + ", the pod gets the variable " + variable + " with a URL as its value",
				"set enableServiceLinks to false in the pod template, or set " + variable + " yourself"}
		}
	}
	return hint{}
}
