package gitcache

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/gitpack"
)

const (
	// packDir holds each pack and its index. With a key, both are age files.
	packDir     = "objects/pack"
	packSuffix  = ".pack"
	indexSuffix = ".index"
	// packName numbers the packs, because a thin pack must sort after those that have its bases. The self-contained
	// packs of older versions, which begin with "pack-", sort first.
	packName = "thin-%012d"
	// writeBufferSize saves a system call for each small object.
	writeBufferSize = 64 << 10
)

func (c *Cache) packPath(name string) string { return filepath.Join(c.config.Dir, packDir, name) }

// openPacks opens all packs, and deletes what an interrupted write has left.
func (c *Cache) openPacks() error {
	entries, err := os.ReadDir(c.path(packDir))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name, isPack := strings.CutSuffix(entry.Name(), packSuffix)
		switch {
		case isPack:
			err = c.openPack(name)
		case !c.isReadOnly && !strings.HasSuffix(entry.Name(), indexSuffix):
			err = os.Remove(c.packPath(entry.Name()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Cache) openPack(name string) error {
	file, err := os.Open(c.packPath(name + packSuffix))
	if err != nil {
		return err
	}
	c.files = append(c.files, file)
	p, err := c.newPack(name, file)
	if err != nil {
		return err
	}
	if c.readIndex(p) != nil {
		if err := p.BuildIndex(c.objects.Packs, c.objects.TempDir); err != nil {
			return err
		}
		if !c.isReadOnly {
			_ = c.writeIndex(p) // on a full disk, the index is built again next time
		}
	}
	c.objects.Packs = append(c.objects.Packs, p)
	return nil
}

func (c *Cache) readIndex(p *gitpack.Pack) error {
	file, err := os.Open(c.packPath(p.Name + indexSuffix))
	if err != nil {
		return err
	}
	defer file.Close()
	plain, err := c.config.Key.NewFileReader(file)
	if err != nil {
		return err
	}
	encoded := make([]byte, plain.Size())
	if _, err := io.ReadFull(plain, encoded); err != nil {
		return err
	}
	return p.DecodeIndex(encoded)
}

func (c *Cache) writeIndex(p *gitpack.Pack) error {
	file, err := os.OpenFile(c.packPath(p.Name+indexSuffix), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = c.writeFile(file, func(w io.Writer) error {
		_, err := w.Write(p.EncodeIndex())
		return err
	})
	return errors.Join(err, file.Close())
}

// writeFile encrypts what write produces, and stores it in file.
func (c *Cache) writeFile(file *os.File, write func(io.Writer) error) error {
	buffered := bufio.NewWriterSize(file, writeBufferSize)
	encrypted, err := c.config.Key.NewWriter(buffered)
	if err != nil {
		return err
	}
	if err := write(encrypted); err != nil {
		return err
	}
	return errors.Join(encrypted.Close(), buffered.Flush())
}

// replacePacks keeps the oldest packs, and replaces the others with the pack that write produces. If the new pack
// cannot be written or is corrupt, the cache stays as it is.
func (c *Cache) replacePacks(keep int, write func(io.Writer) error) error {
	file, err := os.CreateTemp(c.path(packDir), "tmp_pack_")
	if err != nil {
		return err
	}
	p, err := c.fillPack(file, c.objects.Packs[:keep], write)
	if err == nil {
		// Deleting comes first. After a crash in between, objects are missing, but no delta has lost its base.
		err = errors.Join(c.deletePacks(keep), os.Rename(file.Name(), c.packPath(p.Name+packSuffix)))
	}
	if err != nil {
		return errors.Join(err, file.Close(), os.Remove(file.Name()))
	}
	c.files = append(c.files, file)
	c.objects.Packs = append(slices.Clip(c.objects.Packs), p)
	return nil
}

// fillPack writes a pack to file, verifies it and stores its index.
func (c *Cache) fillPack(file *os.File, earlier []*gitpack.Pack, write func(io.Writer) error) (*gitpack.Pack, error) {
	if err := c.writeFile(file, write); err != nil {
		return nil, err
	}
	p, err := c.newPack(c.nextPackName(), file)
	if err != nil {
		return nil, err
	}
	if err := p.BuildIndex(earlier, c.objects.TempDir); err != nil {
		return nil, err
	}
	return p, c.writeIndex(p)
}

func (c *Cache) nextPackName() string {
	number := 0
	if packs := c.objects.Packs; len(packs) > 0 {
		_, _ = fmt.Sscanf(packs[len(packs)-1].Name, packName, &number) // the packs of older versions have no number
	}
	return fmt.Sprintf(packName, number+1)
}

// deletePacks deletes all but the oldest packs, newest first.
func (c *Cache) deletePacks(keep int) (err error) {
	for i := len(c.files) - 1; i >= keep; i-- {
		base := c.packPath(c.objects.Packs[i].Name)
		err = errors.Join(err, c.files[i].Close(), os.Remove(base+packSuffix), os.RemoveAll(base+indexSuffix))
	}
	c.files, c.objects.Packs = c.files[:keep], c.objects.Packs[:keep]
	c.objects.Cache.Clear() // otherwise it fills with the objects of old commits
	return err
}
