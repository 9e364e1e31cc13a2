package expression

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/google/cel-go/cel"
	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/common"
	"k8s.io/apiserver/pkg/cel/environment"
	"k8s.io/apiserver/pkg/cel/library"
	"k8s.io/apiserver/pkg/cel/mutation"

	"github.com/holt-project/holt/server/kinds/celguard"
)

// The inputs of expressions.
const (
	Object             = "object"
	OldObject          = "oldObject"
	Params             = "params"
	Request            = "request"
	Namespace          = "namespaceObject"
	Authorizer         = "authorizer"
	ResourceAuthorizer = "authorizer.requestResource"
	variables          = "variables"
)

// checkEvery is the number of loop iterations between two checks of the time limit.
const checkEvery = 10

// The result types of mutations.
var (
	ApplyConfiguration = cel.ObjectType("Object")
	JSONPatch          = cel.ListType(cel.ObjectType("JSONPatch"))
)

// Scope says which inputs and types the expressions of one policy or webhook have.
type Scope struct {
	// HasParams declares params. HasPatches declares the types Object and JSONPatch.
	HasParams, HasPatches bool
	// Object and Params are the types to check against. A nil type is dynamic.
	Object, Params *apiservercel.DeclType
}

// Compiler compiles the expressions of one policy or webhook.
type Compiler struct {
	env       *cel.Env
	err       error // why there is no env
	variables *apiservercel.DeclType
	defined   map[string]*Program
}

// Program is a compiled expression.
type Program struct {
	// Err says why the expression does not compile.
	Err     error
	text    string
	output  *cel.Type
	program cel.Program
}

var baseEnvironment = sync.OnceValues(func() (*environment.EnvSet, error) {
	request := GoType(reflect.TypeFor[admissionv1.AdmissionRequest]()).MaybeAssignTypeName("kubernetes.AdmissionRequest")
	namespace := GoType(reflect.TypeFor[corev1.Namespace]()).MaybeAssignTypeName("kubernetes.Namespace")
	guarded, err := celguard.Environment()
	if err != nil {
		return nil, err
	}
	return extend(guarded, []*apiservercel.DeclType{request, namespace},
		cel.Variable(Request, request.CelType()), cel.Variable(Namespace, namespace.CelType()),
		cel.Variable(Authorizer, library.AuthorizerType), cel.Variable(ResourceAuthorizer, library.ResourceCheckType))
})

func extend(set *environment.EnvSet, types []*apiservercel.DeclType, options ...cel.EnvOption) (*environment.EnvSet, error) {
	return set.Extend(environment.VersionedOptions{IntroducedVersion: version.MajorMinor(1, 0), EnvOptions: options, DeclTypes: types})
}

// NewCompiler returns a compiler without variables. If the CEL environment cannot be created, every program that it
// compiles has that error.
func NewCompiler(s Scope) *Compiler {
	c := &Compiler{variables: apiservercel.NewObjectType("kubernetes.variables", map[string]*apiservercel.DeclField{}),
		defined: map[string]*Program{}}
	types := []*apiservercel.DeclType{c.variables}
	declare := func(t *apiservercel.DeclType, name string) *cel.Type {
		if t == nil {
			return cel.DynType
		}
		t = t.MaybeAssignTypeName(name)
		types = append(types, t)
		return t.CelType()
	}
	object := declare(s.Object, "kubernetes.Object")
	options := []cel.EnvOption{cel.Variable(variables, c.variables.CelType()), cel.Variable(Object, object), cel.Variable(OldObject, object)}
	if s.HasParams {
		options = append(options, cel.Variable(Params, declare(s.Params, "kubernetes.Params")))
	}
	c.env, c.err = newEnvironment(types, options, s.HasPatches)
	return c
}

// newEnvironment extends the base environment with the types and variables of one policy or webhook.
func newEnvironment(types []*apiservercel.DeclType, options []cel.EnvOption, hasPatches bool) (*cel.Env, error) {
	set, err := baseEnvironment()
	if err != nil {
		return nil, err
	}
	set, err = extend(set, types, options...)
	if err != nil {
		return nil, err
	}
	if hasPatches {
		set, err = extend(set, nil, common.ResolverEnvOption(&mutation.DynamicTypeResolver{}), environment.UnversionedLib(library.JSONPatch))
		if err != nil {
			return nil, err
		}
	}
	return set.StoredExpressionsEnv(), nil
}

// Compile compiles an expression whose result has one of the types, or any type if no type is given. It always returns a
// program. If compilation fails, the program's Err says why, and evaluating it returns that error.
func (c *Compiler) Compile(text string, results ...*cel.Type) *Program {
	p := &Program{text: strings.TrimSpace(text), output: cel.DynType, Err: c.err}
	if p.Err != nil {
		return p
	}
	ast, issues := c.env.Compile(p.text)
	if err := issues.Err(); err != nil {
		p.Err = fmt.Errorf("compilation failed: %w", err)
		return p
	}
	p.output = ast.OutputType()
	switch {
	case len(results) == 0 || slices.ContainsFunc(results, p.output.IsExactType):
		p.program, p.Err = c.env.Program(ast, cel.InterruptCheckFrequency(checkEvery))
		if p.Err != nil {
			p.Err = fmt.Errorf("program instantiation failed: %w", p.Err)
		}
	case len(results) == 1:
		p.Err = fmt.Errorf("must evaluate to %v but got %v", results[0], p.output)
	default:
		p.Err = fmt.Errorf("must evaluate to one of %v but got %v", results, p.output)
	}
	return p
}

// Define compiles a variable, which the expressions compiled after it can use.
func (c *Compiler) Define(name, text string) *Program {
	p := c.Compile(text)
	c.variables.Fields[name] = apiservercel.NewDeclField(name, declType(p.output), true, nil, nil)
	c.defined[name] = p
	return p
}
