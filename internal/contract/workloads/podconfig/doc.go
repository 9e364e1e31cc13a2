// Package podconfig lets the old pods of a project of manifests keep their configuration while a deploy is unfinished.
//
// Both versions name the same ConfigMaps and Secrets, so the old one would otherwise start with the values that are on trial. holt
// deploy copies an object before it changes it, and notes the copy in the object. An agent says for which version it reads an object,
// and the server answers with the values of the copy if that is an old version. Users always read the object itself.
package podconfig
