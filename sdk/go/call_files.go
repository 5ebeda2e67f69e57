package stepd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Files creates and returns the job's folder, which all its steps share and which is deleted with
// the job. stepd's configuration must set "files".
func (c *Call) Files() (string, error) {
	const code = "no_files_folder"
	if c.Folder == "" {
		return "", RetryAfter(0, code, "no folder is configured for files: set files at the top of "+
			"stepd's configuration")
	}
	if c.link != nil && c.link.FilesUser != nil && *c.link.FilesUser != os.Geteuid() {
		return "", RetryAfter(0, code, "the worker does not run as stepd's user, so stepd could not "+
			"delete its files: name its group for the tenant %s in files_groups, in stepd's "+
			"configuration", c.Tenant)
	}
	// The configured folder itself is never created, because it may be a missing mount.
	parent := filepath.Dir(c.Folder)
	for _, each := range []string{filepath.Dir(parent), parent, c.Folder} {
		if err := os.Mkdir(each, 0o770); err != nil && !errors.Is(err, fs.ErrExist) {
			return "", RetryAfter(0, code, "%w; mount stepd's files folder there, and let this user "+
				"enter it", err)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.usesFiles = true
	return c.Folder, nil
}

// shareFiles gives the group access, which an explicit mode such as that of os.MkdirTemp masks.
// It skips what another call has removed, and what belongs to another user.
func shareFiles(folder string) {
	filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return nil
		}
		wanted := fs.FileMode(0o040)
		if entry.IsDir() {
			wanted = 0o070
		}
		if facts, err := entry.Info(); err == nil && facts.Mode()&wanted != wanted {
			os.Chmod(path, facts.Mode()|wanted)
		}
		return nil
	})
}
