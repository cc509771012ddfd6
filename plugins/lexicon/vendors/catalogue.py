"""The vendors that are offered, and why Lexicon's others are not."""

from pkgutil import iter_modules

from lexicon._private import providers

from .base import Vendor
from .cloudns import ClouDns
from .dnsmadeeasy import DnsMadeEasy
from .failures import invalid
from .namecom import NameCom
from .namesilo import NameSilo
from .ovh import Ovh
from .porkbun import Porkbun
from .scaleway import Scaleway

OFFERED: dict[str, type[Vendor]] = {
    it.__name__.lower(): it for it in (ClouDns, DnsMadeEasy, NameCom, NameSilo, Ovh, Porkbun, Scaleway)
}
REASONS = {
    "Portolan has a plugin of its own for it, which `portolan plugin list` shows": """aliyun azure cloudflare ddns
        digitalocean dnspod googleclouddns hetzner powerdns qcloud route53""",
    "Lexicon deletes a record there before it creates the new one, so clients would get no answer": """devnomads
        dinahosting dreamhost gehirn hostingde httpnet ionos namecheap plesk rcodezero ultradns zonomi""",
    "Lexicon ignores a record's TTL there, so clients could keep a dead address for hours": """conoha desec directadmin
        dynu infomaniak internetbs linode njalla pointhq safedns timeweb vultr yandex""",
    "Lexicon replaces a whole set or zone there, which can overwrite other records": """flexibleengine gandi godaddy
        misaka nsone online sakuracloud yandexcloud""",
    "Lexicon reads only the first page of a zone there": "dnsimple vercel zeit",
    "Lexicon's lists and updates have not been shown to be safe there": " ".join(
        it.name for it in iter_modules(providers.__path__)
    ),
}


def choose(name: str) -> type[Vendor]:
    """Finds a vendor by Lexicon's name for it, or by a spelling such as `Name.com`."""
    key = "".join(filter(str.isalnum, name.lower()))
    if key in OFFERED:
        return OFFERED[key]
    reason = next((it for it, names in REASONS.items() if key in names.split()), "Lexicon does not know it")
    raise invalid(f"the vendor {name!r} is not offered: {reason}. This plugin has {', '.join(OFFERED)}")
