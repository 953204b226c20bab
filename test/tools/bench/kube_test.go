package main

import (
	"bytes"
	"hash/crc32"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestObjectsDifferInEveryVersion(t *testing.T) {
	for _, kind := range []string{"lease", "pod", "largepod", "event"} {
		templates := loadTemplates(kind)
		first := render(nil, templates, 0, 1)
		if bytes.Equal(first, render(nil, templates, 4, 1)) {
			t.Errorf("two objects of the kind %s are equal", kind)
		}
		if kind != "event" && bytes.Equal(first, render(nil, templates, 0, 5)) {
			t.Errorf("two versions of a %s are equal", kind)
		}
	}
}

func TestWrongEventsAreDetected(t *testing.T) {
	kv := func(version int64, value string) *mvccpb.KeyValue {
		return &mvccpb.KeyValue{Key: []byte("k"), Version: version, ModRevision: version, Value: []byte(value)}
	}
	k := &kubeLoad{sent: map[keyVersion]sentValue{
		{"k", 1}: {sum: crc32.ChecksumIEEE([]byte("old"))}, {"k", 2}: {sum: crc32.ChecksumIEEE([]byte("new"))},
	}}
	w := &kubeWatch{resource: &resource{}}
	w.resource.written.Store(1)
	k.watches = []*kubeWatch{w}
	for what, err := range map[string]error{
		"wrong value":          k.checkEvent(w, kv(2, "bad"), kv(1, "old")),
		"wrong previous value": k.checkEvent(w, kv(2, "new"), kv(1, "bad")),
		"no previous value":    k.checkEvent(w, kv(2, "new"), nil),
		"missing event":        k.checkDelivered(),
	} {
		if err == nil {
			t.Errorf("not detected: %s", what)
		}
	}
	if err := k.checkEvent(w, kv(2, "new"), kv(1, "old")); err != nil || k.checkDelivered() != nil {
		t.Errorf("the right event is refused or not counted: %v", err)
	}
	if k.checkEvent(w, kv(2, "new"), kv(1, "old")) == nil {
		t.Error("not detected: repeated event")
	}
}
