package overview

import (
	"testing"

	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

func TestKeys(t *testing.T) {
	for _, tc := range []struct {
		years    int
		rotation []byte
		want     string
	}{{8, nil, ""}, {8, []byte("{}"), "holt rotate"}, {9, nil, "holt rotate ca"}} {
		ca, err := pki.NewAuthority(now.AddDate(-tc.years, 0, -1))
		testkit.Must(t, err)
		c := cluster(t)
		secret := clusterkeys.Secret(ca, []byte("gossip"))
		if tc.rotation != nil {
			secret.Data[clusterkeys.Rotation] = tc.rotation
		}
		c.Put(secret)
		got := ""
		for _, p := range Build(t.Context(), input(c)).Problems {
			got += p.Command
		}
		if got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
