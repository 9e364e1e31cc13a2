package pods

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
)

// noImages has no image and fails every pull.
type noImages struct{ Images }

func (noImages) LookupFor(string, image.Auth) (image.Image, bool) { return image.Image{}, false }

func (noImages) Pull(context.Context, string, image.Auth) (image.Image, error) {
	return image.Image{}, problem.Wrap(problem.ImageNotImported, image.ErrNotFound)
}

func TestAFailedPullShowsItsErrorBeforeItsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &puller{images: noImages{}, timing: Config{}.withDefaults().Timing, auth: pullSecrets(nil, nil),
			event: func(_, _, _, _ string) {}, wakeUp: func() {}, group: &sync.WaitGroup{}, states: map[string]*pullState{}}
		pod := &corev1.Pod{}
		c := &corev1.Container{Name: "main", Image: "holt.local/none:1"}
		begun := time.Now()
		p.need(t.Context(), pod, c)
		p.group.Wait()
		for _, want := range []string{"ErrImagePull", "ImagePullBackOff"} {
			_, waiting, wait := p.need(t.Context(), pod, c)
			if waiting == nil || waiting.Reason != want || !strings.Contains(waiting.Message, image.ErrNotFound.Error()) {
				t.Fatalf("waiting %v, want %s", waiting, want)
			}
			if _, reason := problem.CutTag(waiting.Message); reason != problem.ImageNotImported {
				t.Errorf("%q has the problem reason %q", waiting.Message, reason)
			}
			time.Sleep(wait)
		}
		if waited := time.Since(begun); waited != p.timing.Pull {
			t.Errorf("the next pull comes after %s", waited)
		}
	})
}
