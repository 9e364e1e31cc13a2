package api_test

import (
	"context"
	"testing"
)

func TestComponentStatusesFollowTheLeader(t *testing.T) {
	const (
		path  = "/api/v1/componentstatuses"
		table = "application/json;as=Table;v=v1;g=meta.k8s.io"
	)
	c := newCluster(t)
	all := string(c.must("GET", path, "", 200, "Accept", table).body)
	mentions(t, all, `["controller-manager","Healthy","ok",""]`)
	mentions(t, all, `["scheduler","Healthy","ok",""]`)
	c.must("GET", path+"/etcd-0", "", 404)
	c.must("DELETE", path+"/scheduler", "", 405)
	c.log.set(func(l *log) { l.linearize = func(context.Context) error { return notLeaderError{} } })
	mentions(t, string(c.must("GET", path+"/scheduler", "", 200, "Accept", table).body), `["scheduler","Unhealthy","","the leader is not responding`)
}
