package pods

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

func TestOwnNamesResolveToThePod(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "db-1", Annotations: map[string]string{composepod.OwnNamesAnnotation: "db\nmy_db"}}}
	files := podFiles{cfg: &Config{}}
	got, err := files.hosts(pod, []string{"10.42.0.5", "fd42::5"})
	const want = "10.42.0.5\tdb-1\tdb\tmy_db\nfd42::5\tdb-1\tdb\tmy_db\n"
	if err != nil || !strings.HasSuffix(got, want) {
		t.Errorf("got %q, %v; want the end %q", got, err, want)
	}
}
