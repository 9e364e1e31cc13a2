package changes_test

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

func TestTheStatusOfBackupsIsNotAnEdit(t *testing.T) {
	withServer(t, func(_ *testing.T, s *server) {
		put := func(annotations map[string]string) {
			s.Put(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "db", Annotations: annotations}})
			s.pass(2 * time.Minute)
		}
		put(nil)
		for restored := range int64(3) {
			put(map[string]string{volumebackup.StatusAnnotation: volumebackup.Status{RestoredBytes: restored}.Encode()})
		}
		put(map[string]string{volumebackup.IncludeAnnotation: "false"})
		s.expect(admin, "kind=pvc&name=db&namespace=default", "created db: created", "edited db: annotation volumes.holt.dev/backup set to false")
	})
}
