# Packs the tree that build.sh has staged, as it is. The scripts use no macros of systemd, so that Debian's rpmbuild
# makes the same package as Fedora's.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none

Name:           portolan
Version:        %{portolan_version}
Release:        %{portolan_revision}
Summary:        Control plane for DNS lines and sharded clusters
License:        Apache-2.0
Requires:       ca-certificates
Requires(pre):  systemd
Requires(post): systemd
Provides:       user(portolan) group(portolan)

%description
%include %{_sourcedir}/description.txt

%install
cp -al "%{portolan_tree}/." "%{buildroot}"

%pre
systemd-sysusers --replace=/usr/lib/sysusers.d/portolan.conf - <<'END'
%include %{_sourcedir}/sysusers.conf
END

%post
systemd-tmpfiles --create portolan.conf || :
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
fi

%preun
if [ "$1" -eq 0 ]; then
    systemctl disable portolan.service || :
    if [ -d /run/systemd/system ]; then
        systemctl stop portolan.service || :
    fi
fi

%postun
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
    if [ "$1" -ge 1 ]; then
        systemctl try-restart portolan.service || :
    fi
fi

%files
%dir %attr(0750, root, portolan) /etc/portolan
%config(noreplace) /etc/portolan/*
/usr/bin/portolan
/usr/lib/systemd/system/portolan.service
/usr/lib/sysusers.d/portolan.conf
/usr/lib/tmpfiles.d/portolan.conf
/usr/share/bash-completion/completions/portolan
/usr/share/fish/vendor_completions.d/portolan.fish
/usr/share/zsh/site-functions/_portolan
/usr/share/portolan
%doc /usr/share/doc/portolan
%doc /usr/share/man/man1/*
