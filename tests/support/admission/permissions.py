"""Asks an API server what an identity may do with orders."""

from tests.api.admission.api import Api, Object, plural_path

VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection")
ORDERS = (
    "keystoneprojects",
    "keystoneusers",
    "keystoneroleassignments",
    "keystoneapplicationcredentials",
    "mariadbdatabases",
    "keystonecatalogentries",
    "rabbitmqvhosts",
)
SERVICES, ROTATIONS = "keystoneservices", "credentialrotations"
Where = tuple[str, str, str, str]


def path_of(document: Object) -> str:
    meta, plural = document["metadata"], f"{document['kind'].lower()}s".replace("entrys", "entries")
    return f"{plural_path(document['apiVersion'], plural, meta.get('namespace'))}/{meta['name']}"


def allowed(api: Api, user: str, groups: list[str], where: Where) -> set[str]:
    """The verbs that the API server allows this user there."""
    asked = dict(zip(("group", "resource", "subresource", "namespace"), where, strict=True))
    verbs = set()
    for verb in VERBS:
        review: Object = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": {"user": user, "groups": groups, "resourceAttributes": {**asked, "verb": verb}},
        }
        answer = api.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
        assert answer.ok, answer.message
        if answer.body["status"]["allowed"]:
            verbs.add(verb)
    return verbs
