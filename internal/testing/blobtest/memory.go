package blobtest

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// pageObjects is the most objects in one response to a list (count).
const pageObjects = 1000

// MemoryS3 implements the part of S3's API that a blob.Bucket uses, for one bucket in memory. It takes the place of a
// real server behind a Proxy in tests that simulate time. It does not check signatures.
type MemoryS3 struct {
	mu      sync.Mutex // guards the following
	objects map[string][]byte
	uploads map[string]map[int][]byte // the parts by the ID of the upload and their number
	lastID  int
}

// NewMemoryS3 returns a server with an empty bucket.
func NewMemoryS3() *MemoryS3 {
	return &MemoryS3{objects: map[string][]byte{}, uploads: map[string]map[int][]byte{}}
}

// Uploads returns how many multipart uploads are neither completed nor aborted.
func (m *MemoryS3) Uploads() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.uploads)
}

// ServeHTTP implements http.Handler.
func (m *MemoryS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	sum := md5.Sum(body)
	want := r.Header.Get("Content-Md5")
	if err != nil || want != "" && want != base64.StdEncoding.EncodeToString(sum[:]) {
		refuse(w, http.StatusBadRequest, "BadDigest")
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch request := classify(r); request.Operation {
	case Put:
		m.put(w, r, body)
	case Get, Head:
		content, ok := m.objects[request.Key]
		if !ok {
			refuse(w, http.StatusNotFound, "NoSuchKey")
			return
		}
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(content)))
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(content))
	case Delete:
		delete(m.objects, request.Key)
		w.WriteHeader(http.StatusNoContent)
	case List:
		m.list(w, r.URL.Query())
	case BeginUpload:
		m.lastID++
		m.uploads[strconv.Itoa(m.lastID)] = map[int][]byte{}
		_, _ = fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%d</UploadId></InitiateMultipartUploadResult>",
			m.lastID)
	case PutPart, CompleteUpload, AbortUpload:
		m.continueUpload(w, r, body)
	default:
		refuse(w, http.StatusNotImplemented, "NotImplemented")
	}
}

// put stores an object, unless the condition of the request fails.
func (m *MemoryS3) put(w http.ResponseWriter, r *http.Request, content []byte) (stored bool) {
	key := classify(r).Key
	if _, ok := m.objects[key]; ok && r.Header.Get("If-None-Match") == "*" {
		refuse(w, http.StatusPreconditionFailed, "PreconditionFailed")
		return false
	}
	m.objects[key] = content
	return true
}

func (m *MemoryS3) continueUpload(w http.ResponseWriter, r *http.Request, body []byte) {
	id := r.URL.Query().Get("uploadId")
	parts, ok := m.uploads[id]
	switch op := classify(r).Operation; {
	case !ok:
		refuse(w, http.StatusNotFound, "NoSuchUpload")
	case op == PutPart:
		number, _ := strconv.Atoi(r.URL.Query().Get("partNumber")) // a part without a number is never used
		parts[number] = body
	case op == AbortUpload:
		delete(m.uploads, id)
		w.WriteHeader(http.StatusNoContent)
	default:
		var content []byte
		for i := range bytes.Count(body, []byte("<Part>")) {
			content = append(content, parts[i+1]...)
		}
		if m.put(w, r, content) {
			delete(m.uploads, id)
			_, _ = fmt.Fprintf(w, "<CompleteMultipartUploadResult><Bucket>%s</Bucket></CompleteMultipartUploadResult>",
				BucketName)
		}
	}
}

func (m *MemoryS3) list(w http.ResponseWriter, query url.Values) {
	type object struct {
		Key  string
		Size int
	}
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		IsTruncated           bool
		NextContinuationToken string
		Contents              []object
	}
	prefix, after := query.Get("prefix"), max(query.Get("start-after"), query.Get("continuation-token"))
	for key, content := range m.objects {
		if key > after && strings.HasPrefix(key, prefix) {
			page.Contents = append(page.Contents, object{key, len(content)})
		}
	}
	slices.SortFunc(page.Contents, func(a, b object) int { return strings.Compare(a.Key, b.Key) })
	if len(page.Contents) > pageObjects {
		page.Contents = page.Contents[:pageObjects]
		page.IsTruncated = true
		page.NextContinuationToken = page.Contents[pageObjects-1].Key
	}
	_ = xml.NewEncoder(w).Encode(page) // the client may have given up
}
