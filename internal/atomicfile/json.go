package atomicfile

import (
	"encoding/json"
	"os"
	"path/filepath"
)

// WriteJSON replaces the file at path with the JSON encoding of v, like ReplaceFile. It creates missing directories,
// accessible only to their owner.
func WriteJSON(path string, v any) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return ReplaceFile(path, content)
}

// ReadJSON decodes the file at path into v. If the file does not exist, the error wraps fs.ErrNotExist.
func ReadJSON(path string, v any) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, v)
}
