package changes_test

import (
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
)

func TestADiskReportIsNotAnEdit(t *testing.T) {
	withServer(t, func(_ *testing.T, s *server) {
		node := ct.Node("n1", 10, time.Now())
		s.Put(node)
		s.pass(2 * time.Minute)
		node.Annotations = map[string]string{volumedata.ReportAnnotation: `{"missing":["v"]}`}
		s.Put(node)
		s.expect(admin, "kind=no&name=n1&namespace=default", "created n1: joined")
	})
}
