package oidc

import (
	"fmt"
	"sync"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"
	"k8s.io/apimachinery/pkg/util/version"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	authenticationcel "k8s.io/apiserver/pkg/authentication/cel"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/environment"

	"github.com/holt-project/holt/server/kinds/celguard"
)

var guardedCompiler = sync.OnceValues(func() (authenticationcel.Compiler, error) {
	env, err := celguard.Environment()
	if err != nil {
		return nil, err
	}
	env, err = env.Extend(environment.VersionedOptions{IntroducedVersion: version.MajorMinor(1, 0),
		ProgramOptions: []cel.ProgramOption{cel.InterruptCheckFrequency(celconfig.CheckFrequency)}})
	if err != nil {
		return nil, err
	}
	return authenticationcel.NewCompiler(env), nil
})

// lazyCompiler builds the CEL environment at the first expression.
type lazyCompiler struct{}

func (lazyCompiler) CompileClaimsExpression(e authenticationcel.ExpressionAccessor) (authenticationcel.CompilationResult, error) {
	compiler, err := guardedCompiler()
	if err != nil {
		return authenticationcel.CompilationResult{}, err
	}
	return compiler.CompileClaimsExpression(e)
}

func (lazyCompiler) CompileUserExpression(e authenticationcel.ExpressionAccessor) (authenticationcel.CompilationResult, error) {
	compiler, err := guardedCompiler()
	if err != nil {
		return authenticationcel.CompilationResult{}, err
	}
	return compiler.CompileUserExpression(e)
}

// allTrue returns err, or an error for the first rule that does not hold.
func allTrue(results []authenticationcel.EvaluationResult, err error) error {
	if err != nil {
		return err
	}
	for _, result := range results {
		if result.EvalResult == types.True {
			continue
		}
		var message string
		switch rule := result.ExpressionAccessor.(type) {
		case *authenticationcel.ClaimValidationCondition:
			message = rule.Message
		case *authenticationcel.UserValidationCondition:
			message = rule.Message
		}
		return fmt.Errorf("validation expression '%s' failed: %s", result.ExpressionAccessor.GetExpression(), message)
	}
	return nil
}

// native returns null, a string or a list of strings as encoding/json would. Other values are returned unchanged.
func native(value ref.Val) any {
	switch v := value.(type) {
	case types.Null:
		return nil
	case types.String:
		return string(v)
	case traits.Lister:
		var list []any
		for items := v.Iterator(); items.HasNext() == types.True; {
			s, ok := items.Next().(types.String)
			if !ok || len(list) == maxToken {
				return value
			}
			list = append(list, string(s))
		}
		return list
	}
	return value
}

// object converts a map to a CEL value.
func object(fields any) traits.Mapper { return escapedKeys{types.NewDynamicMap(adapter{}, fields)} }

// escapedKeys finds keys also by Kubernetes' escaped names, such as a__dash__b for a-b.
type escapedKeys struct{ traits.Mapper }

func (m escapedKeys) Find(key ref.Val) (ref.Val, bool) {
	value, found := m.Mapper.Find(key)
	if escaped, ok := key.(types.String); ok && !found {
		if name, ok := apiservercel.Unescape(string(escaped)); ok {
			return m.Mapper.Find(types.String(name))
		}
	}
	return value, found
}

// adapter applies object to nested maps.
type adapter struct{}

func (a adapter) NativeToValue(value any) ref.Val {
	switch value.(type) {
	case map[string]any, map[string][]string:
		return object(value)
	case []any:
		return types.NewDynamicList(a, value)
	}
	return types.DefaultTypeAdapter.NativeToValue(value)
}
