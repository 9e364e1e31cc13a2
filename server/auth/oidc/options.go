package oidc

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"

	"github.com/go-jose/go-jose/v4"
	"k8s.io/apiserver/pkg/apis/apiserver"
	apiserverv1 "k8s.io/apiserver/pkg/apis/apiserver/v1"

	"github.com/holt-project/holt/internal/yamlfile"
)

// maxDocument bounds a file, and an answer of an issuer, in bytes.
const maxDocument = 1 << 20

// Options are kube-apiserver's flags. The zero value configures no issuer.
type Options struct {
	// ConfigFile holds an AuthenticationConfiguration. If it is set, the other fields must be empty.
	ConfigFile string

	IssuerURL, ClientID, CAFile   string
	UsernameClaim, UsernamePrefix string
	GroupsClaim, GroupsPrefix     string
	RequiredClaims                map[string]string
	SigningAlgorithms             []string
}

var asymmetric = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384, jose.ES512, jose.PS256, jose.PS384, jose.PS512,
}

func (o Options) algorithms() ([]jose.SignatureAlgorithm, error) {
	switch {
	case o.ConfigFile != "":
		return asymmetric, nil
	case len(o.SigningAlgorithms) == 0:
		return []jose.SignatureAlgorithm{jose.RS256}, nil
	}
	var chosen []jose.SignatureAlgorithm
	for _, name := range o.SigningAlgorithms {
		if !slices.Contains(asymmetric, jose.SignatureAlgorithm(name)) {
			return nil, fmt.Errorf("--oidc-signing-algs %q: choose from %v", name, asymmetric)
		}
		chosen = append(chosen, jose.SignatureAlgorithm(name))
	}
	return chosen, nil
}

// source describes the origin of the configuration, for errors.
func (o Options) source() string {
	if o.ConfigFile != "" {
		return "--authentication-config " + o.ConfigFile
	}
	return "the --oidc flags"
}

// read returns the configuration, which is not validated yet.
func (o Options) read() (*apiserver.AuthenticationConfiguration, error) {
	hasFlags := !reflect.DeepEqual(o, Options{ConfigFile: o.ConfigFile})
	switch {
	case hasFlags && o.ConfigFile != "":
		return nil, errors.New("this flag cannot be combined with the --oidc flags; move their values into the file")
	case hasFlags:
		return o.fromFlags()
	case o.ConfigFile != "":
		return fromFile(o.ConfigFile)
	}
	return &apiserver.AuthenticationConfiguration{}, nil
}

func (o Options) fromFlags() (*apiserver.AuthenticationConfiguration, error) {
	if o.IssuerURL == "" || o.ClientID == "" {
		return nil, errors.New("both --oidc-issuer-url and --oidc-client-id are required")
	}
	jwt := apiserver.JWTAuthenticator{Issuer: apiserver.Issuer{URL: o.IssuerURL, Audiences: []string{o.ClientID}}}
	claim := cmp.Or(o.UsernameClaim, "sub")
	prefix := o.UsernamePrefix
	switch {
	case prefix == "-":
		prefix = ""
	case prefix == "" && claim != "email":
		prefix = o.IssuerURL + "#"
	}
	jwt.ClaimMappings.Username = apiserver.PrefixedClaimOrExpression{Claim: claim, Prefix: &prefix}
	if o.GroupsClaim != "" {
		jwt.ClaimMappings.Groups = apiserver.PrefixedClaimOrExpression{Claim: o.GroupsClaim, Prefix: &o.GroupsPrefix}
	}
	for _, name := range slices.Sorted(maps.Keys(o.RequiredClaims)) {
		jwt.ClaimValidationRules = append(jwt.ClaimValidationRules, apiserver.ClaimValidationRule{Claim: name, RequiredValue: o.RequiredClaims[name]})
	}
	if o.CAFile != "" {
		pem, err := readFile(o.CAFile)
		if err != nil {
			return nil, fmt.Errorf("--oidc-ca-file: %w", err)
		}
		pem = onlyASCII(pem)
		if len(pem) == 0 {
			return nil, fmt.Errorf("--oidc-ca-file: %s is empty", o.CAFile)
		}
		jwt.Issuer.CertificateAuthority = string(pem)
	}
	return &apiserver.AuthenticationConfiguration{JWT: []apiserver.JWTAuthenticator{jwt}}, nil
}

// onlyASCII removes a byte order mark from an ASCII text, and decodes UTF-16.
func onlyASCII(text []byte) []byte {
	return slices.DeleteFunc(text, func(b byte) bool { return b == 0 || b > 127 })
}

func fromFile(path string) (*apiserver.AuthenticationConfiguration, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	var file apiserverv1.AuthenticationConfiguration
	if err := yamlfile.Unmarshal(data, &file); err != nil {
		return nil, err
	}
	const v1 = "apiserver.config.k8s.io/v1" // the earlier versions have the same fields
	if file.Kind != "AuthenticationConfiguration" || !slices.Contains([]string{v1, v1 + "beta1", v1 + "alpha1"}, file.APIVersion) {
		return nil, errors.New("the file must have kind AuthenticationConfiguration and apiVersion " + v1)
	}
	config := &apiserver.AuthenticationConfiguration{}
	return config, apiserverv1.Convert_v1_AuthenticationConfiguration_To_apiserver_AuthenticationConfiguration(&file, config, nil)
}

func readFile(path string) ([]byte, error) {
	// If Stat fails, Open reports the problem.
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe would block the next read
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readDocument(f)
}

func readDocument(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxDocument+1))
	if len(data) > maxDocument {
		return nil, errors.New("it is larger than 1 MiB")
	}
	return data, err
}
