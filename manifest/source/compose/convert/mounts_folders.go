package convert

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// readTargets are directories from which well-known images only read. Few people write :ro for them.
var readTargets = strings.Fields("/docker-entrypoint-initdb.d /docker-entrypoint.d /etc/caddy " +
	"/etc/grafana/provisioning /etc/mysql /etc/nginx /etc/prometheus /usr/local/apache2/conf " +
	"/usr/local/apache2/htdocs /usr/local/etc/haproxy /usr/share/caddy /usr/share/nginx")

// listWrittenPaths sets m.written to the relative paths in which a service may keep data.
func (m *mounter) listWrittenPaths(ctx context.Context) {
	for _, s := range m.all {
		for i, v := range s.Volumes {
			isRelative := v.Type == types.VolumeTypeBind && !path.IsAbs(v.Source) && !strings.HasPrefix(v.Source, "~")
			if isRelative && !v.ReadOnly && m.whyReadOnly(s, s.key.Child("volumes", i), v) == "" {
				_, _ = m.project.Find(ctx, v.Source) // for RealPath. relativeMount reports the error.
				m.written = append(m.written, m.project.RealPath(v.Source))
			}
		}
	}
}

// whyReadOnly says why a folder of Git needs no volume although its mount lacks :ro, or returns "". A volume would tie
// the service to a node.
func (m *mounter) whyReadOnly(s *service, key project.Key, v types.ServiceVolumeConfig) string {
	target, deploy := path.Join("/", v.Target), s.pod.owner.deploy()
	switch {
	case m.project.Settings().Directory != "", m.asksToWrite(key):
	case s.pod.owner.GetScale() > 1, deploy.Mode == "global":
		return "the service has several replicas"
	case s.pod.owner.updateConfig().Order == startFirst:
		return "the service is updated with start-first"
	case strings.HasPrefix(m.git.displayPath(v.Source)+"/", "../"):
		return "the folder is outside the project"
	case slices.ContainsFunc(readTargets, func(dir string) bool { return strings.HasPrefix(target+"/", dir+"/") }):
		return "images only read " + target
	}
	return ""
}

// asksToWrite reports whether an entry of a service's volumes says rw or read_only: false.
func (m *mounter) asksToWrite(key project.Key) bool {
	entry := m.valueAt(key)
	if entry == nil {
		return false
	}
	if entry.Text == "" {
		return entry.Get("read_only") != nil
	}
	return slices.Contains(strings.Split(entry.Text[strings.LastIndex(entry.Text, ":")+1:], ","), "rw")
}

// isWritten reports whether a service may keep data in a folder of the repository. A mount of the whole project does
// not count for the folders in it.
func (m *mounter) isWritten(folder string) bool {
	return slices.ContainsFunc(m.written, func(dir string) bool {
		isProject := path.Base(m.git.displayPath(dir)) == "." || path.Base(m.git.displayPath(dir)) == ".."
		return folder == dir || !isProject && strings.HasPrefix(folder, dir+"/")
	})
}

// folderMount returns the mount of a folder that has data beside the files of Git.
func (m *mounter) folderMount(key project.Key, v types.ServiceVolumeConfig, gitFiles mount) mount {
	mounted := m.dataMount(key, v.Source)
	mounted.gitFiles = &gitFiles
	if !v.ReadOnly && !m.asksToWrite(key) && mounted.volume.HostPath == nil {
		m.note(object.CodeSubstituted, key, "the folder is kept on a volume, which ties the service to a node: add "+
			":ro if it only reads there, or :rw")
	}
	return mounted
}

// noteReadOnly explains why a service cannot write to files of Git that it mounts without :ro.
func (m *mounter) noteReadOnly(s *service, key project.Key, v types.ServiceVolumeConfig, isFolder bool) {
	if isFolder {
		m.note(object.CodeSubstituted, key, "the folder is mounted read-only, because %s: add :ro, or :rw if the "+
			"service writes there", m.whyReadOnly(s, key, v))
		return
	}
	m.note(object.CodeSubstituted, key, "a single file of Git is mounted read-only: add :ro, or mount its folder if "+
		"the service writes to it")
}

// withFolderFiles adds, for each folder with data, a mount of each of Git's entries in it. They bring the files to the
// node, which copies them instead. Decrypted files stay mounts, so that they reach no disk and no backup.
func withFolderFiles(mounts []mount) []mount {
	for i, folder := range mounts {
		if folder.gitFiles == nil {
			continue
		}
		options := dockeropts.Folder{}
		for _, name := range slices.Concat(folder.gitFiles.files.entries, folder.gitFiles.files.decrypted) {
			entry := *folder.gitFiles
			entry.key, entry.target = folder.key, path.Join(folder.target, name)
			entry.subPath = path.Join(dockeropts.FilesPath, name)
			if !hasTarget(mounts, entry.target) {
				mounts, options.Files = append(mounts, entry), entry.volume.Name
			}
		}
		options.Except = folder.gitFiles.files.decrypted
		mounts[i].folder = &options
	}
	return mounts
}
