package namespace

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

// TakePoint takes a recovery point of a namespace. The point may be incomplete.
func (c Cluster) TakePoint(ctx context.Context, namespace, reason string) (holtapi.RecoveryPoint, error) {
	return volume.Cluster{API: c.API, Note: c.Note, Progress: c.Progress}.TakePoint(ctx, namespace, reason)
}

// Points lists the recovery points of a namespace, or of all if the name is empty. The newest comes first.
func (c Cluster) Points(ctx context.Context, namespace string) ([]holtapi.RecoveryPoint, error) {
	query := url.Values{holtapi.ParamNamespace: {namespace}}
	points := []holtapi.RecoveryPoint{}
	err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathRecoveryPoints, Query: query.Encode()}, &points)
	return points, volume.ExplainOldServers(err)
}

// PointNotes says what the newest point of each namespace lacks. The points must be sorted, the newest first.
func PointNotes(points []holtapi.RecoveryPoint) (lines []string) {
	seen := map[string]bool{}
	for _, point := range points {
		if seen[point.Namespace] {
			continue
		}
		seen[point.Namespace] = true
		if point.Problem != "" {
			lines = append(lines, fmt.Sprintf("Point %s of %s is incomplete, because %s.", point.ID, point.Namespace, point.Problem))
			continue
		}
		for _, claim := range point.Claims {
			switch {
			case claim.Backup == nil:
				lines = append(lines, fmt.Sprintf("Point %s of %s lacks the data of PVC %s: %s", point.ID, point.Namespace, claim.Name, claim.Missing))
			case claim.Backup.Damaged:
				lines = append(lines, fmt.Sprintf("The backup of PVC %s in point %s of %s may be damaged.", claim.Name, point.ID, point.Namespace))
			}
		}
	}
	return lines
}
