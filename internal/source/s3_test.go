//go:build databases

package source

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// serveSeaweed starts SeaweedFS on loopback and returns its S3 endpoint.
func serveSeaweed(t *testing.T) string {
	t.Helper()
	program, err := exec.LookPath("weed")
	if err != nil {
		if program, err = exec.LookPath("../../bin/weed"); err != nil {
			t.Fatal("SeaweedFS is missing: run `make databases`, or put weed on the PATH")
		}
	}
	config := sourcetest.File(t, "s3.json", []byte(`{"identities":[{"name":"test","credentials":[{"accessKey":"key","secretKey":"secret"}],"actions":["Admin","Read","List","Write"]}]}`))
	dir := t.TempDir()
	args := []string{
		"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=8", "-volume.max=32",
		"-volume.minFreeSpace=1MiB", "-s3", "-s3.config=" + config, "-s3.port.iceberg=0",
		"-filer.localSocket=" + filepath.Join(dir, "f"), "-s3.localSocket=" + filepath.Join(dir, "s"),
	}
	var listeners []net.Listener
	for _, flag := range strings.Fields("s3.port s3.port.grpc master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc") {
		free, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners, args = append(listeners, free), append(args, "-"+flag+"="+strconv.Itoa(free.Addr().(*net.TCPAddr).Port))
	}
	for _, free := range listeners {
		_ = free.Close()
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	server := exec.Command(program, args...)
	server.Stderr, server.Env = log, append(os.Environ(), "TMPDIR="+dir)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_, _, _ = server.Process.Kill(), server.Wait(), log.Close()
		if said, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("%s", said[max(0, len(said)-2000):])
		}
	})
	return "http://" + listeners[0].Addr().String()
}

func TestS3(t *testing.T) {
	t.Parallel()
	server := serveSeaweed(t)
	endpoint := "?endpoint=" + server
	at := func(prefix string) Table {
		return Table{From: "s3://key:secret@exports/" + prefix + endpoint, Key: "id"}
	}
	options := &minio.Options{Creds: credentials.NewStaticV4("key", "secret", ""), Region: "us-east-1", MaxRetries: 5}
	client, err := minio.New(strings.TrimPrefix(server, "http://"), options)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for tick := time.Tick(200 * time.Millisecond); ; <-tick {
		err := client.MakeBucket(ctx, "exports", minio.MakeBucketOptions{})
		if err == nil || minio.ToErrorResponse(err).Code == minio.BucketAlreadyOwnedByYou {
			break
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	put := func(name, text string) error {
		_, err := client.PutObject(ctx, "exports", name, strings.NewReader(text), int64(len(text)), minio.PutObjectOptions{})
		return err
	}
	for name, text := range map[string]string{
		"users/_SUCCESS": "", "users/part-00000.csv": "id,a\nu,1\n", "users/part-00001.csv.gz": gzipText("id,a\nv,2\n"),
		"users_old/part-00001.csv": "id,a\nw,3\n", "one.parquet": string(parquetSample(t)),
	} {
		if err := put(name, text); err != nil {
			t.Fatal(err)
		}
	}
	env := map[string]string{"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"}
	fromEnv := Table{From: "s3://exports/users/" + endpoint, Key: "id", Env: func(name string) (string, bool) { return env[name], true }}
	for _, table := range []Table{at("users"), fromEnv} {
		rows, _ := all(t, table)
		sourcetest.WantRows(t, rows, []string{`u {"a":"1"}`, `v {"a":"2"}`})
	}
	if rows, _ := all(t, at("one.parquet")); !strings.HasPrefix(rows[0], "1234567 ") {
		t.Errorf("one object: %q", rows)
	}
	for _, prefix := range []string{"users_old", "nothing"} {
		if err := readFailure(t, at(prefix)); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%s: got %v, want %v", prefix, err, ErrIncomplete)
		}
	}
	env["AWS_SECRET_ACCESS_KEY"] = "mistyped"
	var refusal minio.ErrorResponse
	if err := readFailure(t, fromEnv); !errors.As(err, &refusal) || strings.Contains(err.Error(), "mistyped") {
		t.Errorf("a wrong secret: %v", err)
	}
	if _, err := at("users").Read(ctx, func(Row) error { return put("users/part-00001.csv.gz", gzipText("id,a\n")) }); !errors.Is(err, ErrChanged) {
		t.Errorf("a part that is replaced during the read: %v", err)
	}
}
