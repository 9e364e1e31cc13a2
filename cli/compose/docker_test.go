package compose

import (
	"strings"
	"testing"
)

// dockerCases are behaviors that the end-to-end tests of Docker Compose check, and that need no cluster.
var dockerCases = map[string]struct {
	files   string
	options Options
	// want is matched against the objects, builds and notes, or else against the error.
	want string
}{
	"the shell wins over .env, which wins over a default": {
		files: `services: {a: {image: "a:${A:-default}-${B:-default}-${C:-default}"}}
-- .env --
A=file
B=file`,
		options: Options{Env: []string{"A=shell"}},
		want:    "image:a:shell-file-default",
	},
	"a variable without a value comes from the shell or .env, and not from env_file": {
		files: `services: {a: {image: a, environment: [A, B, C], env_file: own.env}}
-- .env --
A=dotenv
B=dotenv
-- own.env --
A=own
B=own
C=own`,
		options: Options{Env: []string{"A=shell"}},
		want:    "data:{A:c2hlbGw=,B:ZG90ZW52}",
	},
	"only an unquoted # starts a comment in .env": {
		files: `services: {a: {image: a, hostname: $PLAIN, environment: {Q: $QUOTED}}}
-- .env --
PLAIN=one # two
QUOTED="a # b"`,
		want: "hostname:one,\nQ:YSAjIGI=",
	},
	"the .env beside the named file is read": {
		files: `services: {}
-- .env --
V=outer
-- sub/compose.yaml --
services: {a: {image: "a:$V-$W"}}
-- sub/.env --
V=inner
W=inner`,
		options: Options{Files: []string{"sub/compose.yaml"}},
		want:    "image:a:inner-inner\n! is ignored",
	},
	"the .env beside a file that COMPOSE_FILE names is not ignored in silence": {
		files: `services: {}
-- .env --
COMPOSE_FILE=sub/compose.yaml
V=outer
-- sub/compose.yaml --
services: {a: {image: "a:$V-$W"}}
-- sub/.env --
V=inner
W=inner`,
		want: "image:a:outer-,\nsub/.env:1: this file is ignored...--env-file",
	},
	"a named env file can set COMPOSE_FILE": {
		files: `services: {a: {image: a}}
-- live.env --
COMPOSE_FILE=live.yaml
-- live.yaml --
services: {b: {image: b}}`,
		options: Options{EnvFiles: []string{"live.env"}},
		want:    "Deployment b\n! Deployment a",
	},
	".env can select a profile": {
		files: `services: {a: {image: a, profiles: [one]}, b: {image: b, profiles: [two]}, c: {image: c, profiles: [three]}}
-- .env --
COMPOSE_PROFILES=one, two`,
		want: "Deployment a\nDeployment b\n! Deployment c",
	},
	"a flag replaces the profiles of .env": {
		files: `services: {a: {image: a, profiles: [one]}, b: {image: b, profiles: [two]}}
-- .env --
COMPOSE_PROFILES=one,two`,
		options: Options{Profiles: []string{"two"}},
		want:    "! Deployment a\nDeployment b\n--profile replaces COMPOSE_PROFILES...: one;",
	},
	"an inactive service may lack its env file and use an external network": {
		files: `services: {a: {image: a}, b: {image: b, profiles: [more], env_file: missing.env, networks: [other]}}
networks: {other: {external: true}}`,
		want: "Deployment a\n! Deployment b",
	},
	"an optional dependency is awaited if it is active": {
		files:   `services: {a: {image: a, depends_on: {b: {condition: service_started, required: false}}}, b: {image: b, profiles: [more]}}`,
		options: Options{Profiles: []string{"more"}},
		want:    "1 Deployment b\n2 Deployment a",
	},
	"an optional dependency needs no health check": {
		files: `services: {a: {image: a, depends_on: {b: {condition: service_healthy, required: false}}}, b: {image: b, healthcheck: {disable: true}}}`,
		want:  "1 Deployment b\n2 Deployment a\ndepends_on.b: b has no health check",
	},
	"a required dependency needs the health check that is awaited": {
		files: `services: {a: {image: a, depends_on: {b: {condition: service_healthy}}}, b: {image: b, healthcheck: {disable: true}}}`,
		want:  "error: ...b has no health check",
	},
	"a required dependency must be active": {
		files: `services: {a: {image: a, depends_on: [b]}, b: {image: b, profiles: [more]}}`,
		want:  "error: ...select its profile",
	},
	"a secret and a config come from a file, a variable or the Compose file": {
		files: `services:
  a: {image: a, secrets: [{source: s, target: renamed, mode: 0440}], configs: [file, variable, {source: inline, target: /etc/inline}]}
secrets: {s: {environment: S}}
configs: {file: {file: text}, variable: {environment: C}, inline: {content: "is $C"}}
-- text --
f
-- .env --
S=s
C=c`,
		want: `cw==
			Zgo=
			Yw==
			aXMgYw==
			mountPath:/run/secrets/renamed...mountPath:/file...mountPath:/variable...mountPath:/etc/inline
			ode:288`,
	},
	"the secret of an included project comes from that project's env file": {
		files: `include: [{path: child/compose.yaml, env_file: child.env}]
-- child/compose.yaml --
services: {a: {image: a, secrets: [s]}}
secrets: {s: {environment: S}}
-- child.env --
S=included`,
		want: "aW5jbHVkZWQ=",
	},
	"the variable of an included project comes from that project's env file": {
		files: `include: [{path: child/compose.yaml, env_file: child.env}]
-- child/compose.yaml --
services: {a: {image: a, environment: [S]}}
-- child.env --
S=included`,
		want: "aW5jbHVkZWQ=",
	},
	"replicas share a range of published ports, and services share a target without one": {
		files: `services:
  a: {image: a, scale: 3, ports: ["7000-7009:80"]}
  b: {image: b, ports: [80], expose: [9000-9001]}
  c: {image: c, ports: [80]}`,
		want: "Service a-published ...port:7000\n! 7001\nService b-nodeport\nService c-nodeport",
	},
	"two services cannot have one container_name": {
		files: `services: {a: {image: a, container_name: same}, b: {image: b, container_name: same}}`,
		want:  "error: ...same",
	},
	"links work on the default bridge": {
		files: `services: {a: {image: a, network_mode: bridge}, b: {image: b, network_mode: bridge, links: ["a:other"]}}`,
		want:  "Service other \n2 Deployment b",
	},
	"an external volume is chosen by a variable": {
		files: `services: {a: {image: a, volumes: ["data:/data"]}}
volumes: {data: {external: true, name: $VOLUME}}`,
		options: Options{Env: []string{"VOLUME=second"}},
		want:    "claimName:second\n! PersistentVolumeClaim ",
	},
	"an image volume has a subpath": {
		files: `services: {a: {image: a, volumes: [{type: image, source: site, target: /www, image: {subpath: usr/html/}}]}}`,
		want:  "mountPath:/www...subPath:usr/html\nreference:site",
	},
	"an escaped dollar reaches a build": {
		files: `services: {a: {build: {args: {A: "$${a}"}, dockerfile_inline: "FROM x\nRUN $${A}"}}}`,
		want:  "${a}\nRUN ${A}\n! $$",
	},
	"a service runs the image that another one builds": {
		files: `services: {a: {image: shared, build: {dockerfile_inline: FROM x}}, b: {image: shared}}`,
		want:  "Deployment b ...image:built/",
	},
	"a limit on restarts is not ignored in silence": {
		files: `services:
  a: {image: a, restart: "on-failure:3"}
  b: {image: b, restart: "on-failure:6"}
  c: {image: c, restart: "on-failure:3", expose: [80]}
  d: {image: d, restart: on-failure}`,
		want: "restarted after every crash: a, b;\nrestarted whenever they exit: c",
	},
}

func TestBehaviorsOfDockerCompose(t *testing.T) {
	for name, c := range dockerCases {
		t.Run(name, func(t *testing.T) {
			o := c.options
			o.Dir = shop(t, c.files)
			o.Allow = allowAll
			p, err := Load(t.Context(), o)
			if err != nil {
				expect(t, "error: "+err.Error(), c.want)
				return
			}
			notes := strings.Join(p.Notes, "\n")
			expect(t, objects(t, p)+compact(t, p.Builds)+"\n"+notes, c.want)
		})
	}
}

func TestAServiceKnowsWhetherItMustBecomeHealthy(t *testing.T) {
	dir := shop(t, `x-checked: &checked {image: x, healthcheck: {test: [CMD, ping]}}
services:
  required: *checked
  optional: *checked
  started: *checked
  unchecked: {image: x}
  web:
    image: x
    depends_on:
      required: {condition: service_healthy}
      optional: {condition: service_healthy, required: false}
      started: {condition: service_started}
      unchecked: {condition: service_healthy}`)
	for _, s := range load(t, Options{Dir: dir}).Services() {
		if s.MustBecomeHealthy != (s.Name == "required") {
			t.Errorf("MustBecomeHealthy of %s is %t", s.Name, s.MustBecomeHealthy)
		}
	}
}
