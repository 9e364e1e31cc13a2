package oidc

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth/oidc/oidctest"
)

type example struct {
	claims claims
	want   string
}

func TestClaims(t *testing.T) {
	i := oidctest.Start(t)
	other := oidctest.Start(t)
	a := start(t, configured(t, entry(i)+bySubject+entry(other)+bySubject))
	for _, e := range []example{
		{claims{"aud": []string{"x", "second"}, "groups": "a", "jti": "7"}, "{ann  [a system:authenticated] map[" + credentialID + ":[JTI=7]] false}"},
		{claims{"groups": []string{"system:masters", " system:masters", "system:holt:servers", "a\nb", "c"}}, "[c system:authenticated]"},
		{claims{"groups": []int{1}}, "list of strings"},
		{claims{"_claim_names": claims{"groups": "x"}}, "distributed"},
		{claims{"aud": "x"}, "audience"},
		{claims{"aud": nil}, "audience"},
		{claims{"exp": time.Now().Unix() - 1}, "expired"},
		{claims{"exp": nil}, "expired"},
		{claims{"nbf": time.Now().Unix() + 30}, "{ann "},
		{claims{"nbf": time.Now().Unix() + 3600}, "not valid yet"},
		{claims{"sub": ""}, "empty"},
		{claims{"sub": 1}, "not a string"},
		{claims{"sub": "system:node:a"}, "reserved"},
		{claims{"iss": ownIssuer}, "unknown"},
		{claims{"iss": other.URL}, "signature"},
		{claims{"large": strings.Repeat("x", maxToken)}, "unknown"},
	} {
		expect(t, a, i.Token(t, e.claims), e.want)
	}
	ann := strings.Split(i.Token(t, nil), ".")
	bob := strings.Split(i.Token(t, claims{"sub": "bob"}), ".")
	expect(t, a, ann[0]+"."+bob[1]+"."+ann[2], "signature")
	for _, algorithm := range []string{"none", "HS256"} {
		expect(t, a, base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"`+algorithm+`"}`))+"."+ann[1]+".", "algorithm")
	}
	expect(t, a, "..", "unknown")
}

func TestExpressions(t *testing.T) {
	i := oidctest.Start(t)
	a := start(t, configured(t, entry(i)+`  claimValidationRules:
  - {expression: "!claims.?a.locked__dash__out.hasValue()", message: is locked}
  - {expression: "!has(claims.many) || sets.contains(dyn(claims.many), dyn(claims.many))"}
  claimMappings:
    username: {expression: "'x:' + claims.sub"}
    uid: {expression: "claims.sub"}
    groups: {expression: "claims.?roles.orValue('').split(',')"}
    extra: [{key: example.com/team, valueExpression: "claims.?team.orValue(null)"}]
  userValidationRules:
  - {expression: "user.groups.all(g, g != 'guest') && user.username != 'x:bob'", message: no guests}
  - {expression: "!('red' in user.extra[?'example.com/team'].orValue([]))", message: wrong team}
`))
	for _, e := range []example{
		{nil, "{x:ann ann [system:authenticated] map[] false}"},
		{claims{"roles": "a,b", "team": []string{"c", ""}}, "{x:ann ann [a b system:authenticated] map[example.com/team:[c]] false}"},
		{claims{"roles": "a,guest"}, "no guests"},
		{claims{"sub": "bob"}, "no guests"},
		{claims{"sub": 1}, "resulted in error"},
		{claims{"team": "red"}, "wrong team"},
		{claims{"team": 1}, "list of strings"},
		{claims{"a": claims{"locked-out": true}}, "is locked"},
		{claims{"many": make([]int, 2000)}, "cost limit"},
	} {
		expect(t, a, i.Token(t, e.claims), e.want)
	}
}

func TestFlags(t *testing.T) {
	i := oidctest.Start(t)
	elliptic := i.Token(t, nil)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	testkit.Must(t, err)
	i.Key.Store(&jose.JSONWebKey{Key: key, Algorithm: "RS256"})
	o := Options{IssuerURL: i.URL, ClientID: "holt", CAFile: file(t, i.AuthorityPEM)}
	a := start(t, o)
	expect(t, a, i.Token(t, claims{"groups": "a"}), "{"+i.URL+"#ann  [system:authenticated]")
	expect(t, a, elliptic, "algorithm")
	o.UsernamePrefix = "-"
	expect(t, start(t, o), i.Token(t, nil), "{ann ")

	o.UsernameClaim = "email"
	o.UsernamePrefix = ""
	o.GroupsClaim = "groups"
	o.GroupsPrefix = "staff:"
	o.RequiredClaims = map[string]string{"hd": "b"}
	a = start(t, o)
	for _, e := range []example{
		{claims{"email": "a@b", "hd": "b", "groups": "a"}, "{a@b  [staff:a "},
		{claims{"email": "a@b", "hd": "b", "email_verified": true}, "{a@b "},
		{claims{"email": "a@b", "hd": "b", "email_verified": false}, "not verified"},
		{claims{"email": "a@b", "hd": []string{"b"}}, `claim "hd"`},
		{claims{"email": "a@b"}, `claim "hd"`},
	} {
		expect(t, a, i.Token(t, e.claims), e.want)
	}
}
