package celguard

import (
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apiserver/pkg/cel/environment"
)

// Environment returns Kubernetes' base environment with the guards. The first call builds it.
//
// Kubernetes' libraries for CRDs and devices do not accept an environment. They fetch a shared one, so this function
// modifies the shared environment in place.
var Environment = sync.OnceValues(func() (*environment.EnvSet, error) {
	shared := environment.MustBaseEnvSet(environment.DefaultCompatibilityVersion())
	guarded, err := shared.Extend(environment.VersionedOptions{
		IntroducedVersion: version.MajorMinor(1, 0), ProgramOptions: guardOptions(shared.StoredExpressionsEnv()),
	})
	if err != nil {
		return nil, fmt.Errorf("building the CEL environment: %w", err)
	}
	*shared = *guarded
	return shared, nil
})
