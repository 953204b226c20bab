package main

import (
	"embed"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"regexp"
)

// objectFiles are values that kube-apiserver 1.34 has stored. KIND-0.pb is the object as it was created, and the other
// files of a kind are its successive updates.
//
//go:embed objects/*.pb
var objectFiles embed.FS

// replicas is the number of objects that share their images and environment, as the pods of a deployment do.
const replicas = 20

// scope says which versions of which objects share the value of a field.
type scope int

const (
	perDeployment scope = iota
	perObject
	perVersion
)

// field is a part of a template that varies and keeps its length.
type field struct {
	from, to int
	scope    scope
	seed     uint64 // equal for equal text, so that references within an object stay intact
	alphabet string // of text; empty for the low bytes of a time
}

// template is one stored version of an object.
type template struct {
	body   []byte
	fields []field
}

const hexDigits = "0123456789abcdef"

// fieldPatterns find the varying text, which is their first group.
var fieldPatterns = []struct {
	pattern  *regexp.Regexp
	scope    scope
	alphabet string
}{
	{regexp.MustCompile(`([0-9a-f]{10,})`), perDeployment, hexDigits},
	{regexp.MustCompile(`(?:node|shop-[0-9a-f]{10})-([0-9a-f]{8})`), perObject, hexDigits},
	{regexp.MustCompile(`([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`), perObject, hexDigits},
	{regexp.MustCompile(`containerd://([0-9a-f]{64})`), perObject, hexDigits},
	{regexp.MustCompile(`kube-api-access-(\w{5})`), perObject, "bcdfghjklmnpqrstvwxz2456789"},
	{regexp.MustCompile(`10\.\d{3}\.1(\d\d\.\d{3})`), perObject, "0123456789"},
}

// loadTemplates returns the versions of a kind in order.
func loadTemplates(kind string) []template {
	var all []template
	known := map[uint64]bool{} // the times of the object's creation and first update, which later updates keep
	for version := 0; ; version++ {
		body, err := objectFiles.ReadFile(fmt.Sprintf("objects/%s-%d.pb", kind, version))
		if err != nil {
			return all
		}
		t := template{body: body}
		for _, p := range fieldPatterns {
			for _, at := range p.pattern.FindAllSubmatchIndex(body, -1) {
				seed := uint64(crc32.ChecksumIEEE(body[at[2]:at[3]]))
				t.fields = append(t.fields, field{at[2], at[3], p.scope, seed, p.alphabet})
			}
		}
		for i := 0; i+6 < len(body); i++ { // a time is a message that begins with its seconds, a varint of 5 bytes
			seconds, size := binary.Uvarint(body[i+1:])
			if body[i] != 0x08 || size != 5 || body[i+6] != 0x10 {
				continue
			}
			known[seconds] = known[seconds] || version == 0 || version == 1 && kind != "lease"
			f := field{from: i + 1, to: i + 3, scope: perVersion, seed: seconds}
			if known[seconds] {
				f.scope = perObject
			}
			t.fields = append(t.fields, f)
			if _, size := binary.Uvarint(body[i+7:]); size > 3 { // nanoseconds
				t.fields = append(t.fields, field{from: i + 7, to: i + 10, scope: perVersion})
			}
		}
		all = append(all, t)
	}
}

// render appends a version of an object, counted from 1, to dst. Versions go round the captured updates.
func render(dst []byte, templates []template, object int, version int64) []byte {
	if len(templates) > 1 {
		templates = templates[1:]
	}
	t := templates[(object+int(version))%len(templates)]
	dst = append(dst, t.body...)
	body := dst[len(dst)-len(t.body):]
	owners := [...]uint64{uint64(object / replicas), uint64(object) | 1<<63, uint64(object) | uint64(version)<<32}
	for _, f := range t.fields {
		random := rand.NewPCG(f.seed, owners[f.scope])
		for i := f.from; i < f.to; i++ {
			if f.alphabet == "" {
				body[i] = byte(random.Uint64()) | 0x80
			} else if body[i] != '-' && body[i] != '.' {
				body[i] = f.alphabet[random.Uint64()%uint64(len(f.alphabet))]
			}
		}
	}
	return dst
}
