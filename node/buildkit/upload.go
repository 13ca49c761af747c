package buildkit

import (
	"slices"
	"strings"

	"github.com/moby/buildkit/session/upload"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// This file sends a context as one archive. That is slower than a local source, but allows any name for a file.

// uploadChunkSize keeps the messages with the context well below the 4 MiB that BuildKit accepts.
const uploadChunkSize = 256 << 10

// contextURL returns the address under which BuildKit asks the session for the archive. It ends in the session's ID.
func contextURL(owner string) string { return "http://buildkit-session/" + owner + "-" }

// Pull implements upload.UploadServer. After an error, BuildKit discards what it has received.
func (s *session) Pull(stream upload.Upload_PullServer) error {
	paths := metadata.ValueFromIncomingContext(stream.Context(), "urlpath")
	if len(paths) == 0 || !strings.HasSuffix(paths[0], s.id) {
		return status.Error(codes.NotFound, "the build has no such context")
	}
	return s.request.Context.WriteArchive(uploadWriter{stream})
}

// uploadWriter sends data as the messages of a stream.
type uploadWriter struct{ stream upload.Upload_PullServer }

func (u uploadWriter) Write(data []byte) (int, error) {
	for chunk := range slices.Chunk(data, uploadChunkSize) {
		if err := u.stream.Send(&upload.BytesMessage{Data: chunk}); err != nil {
			return 0, err
		}
	}
	return len(data), nil
}
