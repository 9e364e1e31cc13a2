package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
)

// oldLeaderTerm is how long the release leads beside this build. Its leader asks for the servers' features every second, and wakes
// the sleeping apps once a node has lacked support for three seconds.
const oldLeaderTerm = 5 * time.Second

// thisVersion returns the version of the build under test.
func thisVersion(t *testing.T) string {
	return strings.Fields(holt(t, "version"))[1]
}

// checkMixedVersions runs while two machines have this build, and the third machine and the plain node have the release.
// Each version leads in turn. The function work runs while the release leads.
func (u *upgrade) checkMixedVersions(upgraded []string, work func()) {
	var old string
	for _, server := range u.cluster.Servers() {
		if !slices.Contains(upgraded, server.Name) {
			old = server.Name
		}
	}
	for _, name := range upgraded {
		u.awaitSupportAnnotations(name)
	}
	u.checkForwarding(old, upgraded[0])
	u.checkForwarding(upgraded[0], old)

	termOver := time.After(oldLeaderTerm)
	u.awaitSameFeatures(old)
	work()
	<-termOver
}

// awaitSupportAnnotations waits until a node runs this build, and has renewed the annotations that the release reads. The release
// ignores an annotation that has another version than the node's status.
func (u *upgrade) awaitSupportAnnotations(name string) {
	version := thisVersion(u.t)
	u.await("node "+name+" announces its features", func(ctx context.Context) error {
		var node corev1.Node
		if err := u.cluster.API.Get(ctx, harness.NodesKind, "", name, &node); err != nil {
			return err
		}
		if running := node.Status.NodeInfo.ContainerRuntimeVersion; running != "holt://"+version {
			return fmt.Errorf("it runs %s", running)
		}
		for _, key := range []string{"holt.dev/sleep-support", "holt.dev/pod-ranges-support"} {
			if node.Annotations[key] != version {
				return fmt.Errorf("%s is %q, want %q", key, node.Annotations[key], version)
			}
		}
		return nil
	})
}

// awaitSameFeatures waits until the release's server sees each of its own features on all servers.
func (u *upgrade) awaitSameFeatures(old string) {
	u.await("all servers report the features of "+old, func(ctx context.Context) error {
		var list struct {
			Members []struct {
				Name         string
				Capabilities struct{ Features []string }
			}
		}
		if err := u.cluster.At(old).Do(ctx, client.Request{Method: http.MethodGet, Path: "/holt/v1/members"}, &list); err != nil {
			return err
		}
		features := map[string][]string{}
		for _, member := range list.Members {
			features[member.Name] = member.Capabilities.Features
		}
		if len(features[old]) == 0 {
			return fmt.Errorf("%s reports none", old)
		}
		for name, reported := range features {
			for _, feature := range features[old] {
				if !slices.Contains(reported, feature) {
					return fmt.Errorf("%s lacks %s", name, feature)
				}
			}
		}
		return nil
	})
}

// checkForwarding sends each kind of administrative request through a follower to the leader.
func (u *upgrade) checkForwarding(follower, leader string) {
	u.t.Helper()
	u.makeLeader(follower, leader)
	for _, c := range []struct {
		request client.Request
		want    func(error) bool
	}{
		{client.Request{Method: http.MethodPost, Path: "/holt/v1/keys"}, func(err error) bool { return err == nil }},
		{client.Request{Method: http.MethodDelete, Path: "/holt/v1/members/nobody"}, apierrors.IsNotFound},
		// Only the leader looks into a backup. A valid one would undo the test's writes.
		{client.Request{Method: http.MethodPost, Path: "/holt/v1/snapshot/restore", Body: make([]byte, 100)}, apierrors.IsInvalid},
	} {
		u.await(leader+" answers "+c.request.Path+" through "+follower, func(ctx context.Context) error {
			if err := u.cluster.At(follower).Do(ctx, c.request, nil); !c.want(err) {
				return fmt.Errorf("the answer is: %v", err)
			}
			return nil
		})
	}
}
