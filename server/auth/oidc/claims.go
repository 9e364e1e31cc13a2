package oidc

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	maxToken = 64 << 10 // bytes
	// clockSkew is how far the issuer's clock may be ahead.
	clockSkew = time.Minute
)

// claims is a token's payload. It is decoded once, so all checks see the same values.
type claims map[string]any

// unverifiedClaims returns nil for a token that is not a JWT.
func unverifiedClaims(token string) claims {
	if len(token) > maxToken || strings.Count(token, ".") != 2 {
		return nil
	}
	var c claims
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	if err != nil || json.Unmarshal(payload, &c) != nil {
		return nil
	}
	return c
}

// Expiry returns when a verified ID token expires.
func Expiry(token string) time.Time {
	const latest = 1 << 36 // in the year 4147; JSON has no years beyond 9999
	seconds, _ := unverifiedClaims(token)["exp"].(float64)
	return time.Unix(int64(min(seconds, latest)), 0)
}

func (c claims) issuer() string {
	url, _ := c["iss"].(string)
	if url == "accounts.google.com" { // Google may omit the scheme
		return "https://" + url
	}
	return url
}

// validate checks the audience and the times.
func (c claims) validate(audiences []string, now time.Time) error {
	tokenAudiences, _ := stringList(c["aud"])
	expires, _ := c["exp"].(float64)
	notBefore, isTime := c["nbf"].(float64)
	switch {
	case !slices.ContainsFunc(tokenAudiences, func(name string) bool { return slices.Contains(audiences, name) }):
		return fmt.Errorf("the token's audience does not match any of %q", audiences)
	case expires <= float64(now.Unix()):
		return errors.New("the token has expired, or has no exp claim")
	case c["nbf"] != nil && !isTime, notBefore > float64(now.Add(clockSkew).Unix()):
		return errors.New("the token is not valid yet")
	}
	return nil
}

// stringList reads null, a string or a list of strings, and leaves out empty strings.
func stringList(value any) (list []string, ok bool) {
	items, isList := value.([]any)
	if !isList && value != nil {
		items = []any{value}
	}
	for _, item := range items {
		s, isString := item.(string)
		if !isString {
			return nil, false
		}
		if s != "" {
			list = append(list, s)
		}
	}
	return list, true
}
