package engine

import (
	"slices"
	"strings"
	"testing"
)

var imagesOfDockerfiles = map[string]string{
	"FROM base:1\nWORKDIR /app\nRUN echo from other":                      "base:1",
	"\ufefffrom --platform=$BUILDPLATFORM base as b\r\nFROM B\r\n":        "base",
	"# FROM comment\nFROM \\\n # another\n  base":                         "base",
	"ARG TAG=1 NAME=\"base\"\nARG UNSET\nFROM $NAME:${TAG}${UNSET:-x}":    "base:1x",
	"ARG X=1\nFROM ${X:+base}\nFROM ${UNSET:-${X}}":                       "base 1",
	"ARG GIVEN=default\nFROM $GIVEN\nARG LATE=a\nFROM b$LATE":             "given b",
	"FROM a AS s\nFROM a\nCOPY --chown=1 --from=b x y\nCOPY --from=s x y": "a b",
	"FROM a\nRUN --mount=type=bind,from=b,target=/x tool --from=c":        "a b",
}

func TestImagesUsed(t *testing.T) {
	for dockerfile, want := range imagesOfDockerfiles {
		var got []string
		for _, use := range ImagesUsed(dockerfile, map[string]string{"GIVEN": "given"}) {
			got = append(got, use.Name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q uses %q, want %s", dockerfile, got, want)
		}
	}
}

func TestReplacedImagesBecomeNamedContexts(t *testing.T) {
	replaced := map[ImageUse]string{{Text: "$BASE", Name: "base"}: "new", {Text: "base", Name: "base"}: "new"}
	for kind, want := range map[builder]string{
		buildx:  "--build-context=base=docker-image://new",
		buildah: "--build-context=$BASE=docker-image://new --build-context=base=docker-image://new",
	} {
		if got := strings.Join(contextArguments(replaced, kind), " "); got != want {
			t.Errorf("builder %d gets %s, want %s", kind, got, want)
		}
	}
}

func FuzzImagesUsed(f *testing.F) {
	for dockerfile := range imagesOfDockerfiles {
		f.Add(dockerfile)
	}
	f.Add("ARG A=x\n" + strings.Repeat("ARG A=$A$A\n", 80) + "FROM $A")
	f.Fuzz(func(t *testing.T, dockerfile string) {
		invalid := func(use ImageUse) bool { return use.Name == "" || len(use.Name) > maxWord }
		if got := ImagesUsed(dockerfile, nil); slices.ContainsFunc(got, invalid) {
			t.Errorf("%q uses %+v", dockerfile, got)
		}
	})
}
