from django.contrib import auth
from django.core.paginator import Paginator
from django.db.models import F
from django.http import JsonResponse
from django.urls import path

from .models import Cart, Line, Order, Product, Tenant, User


def sign_up(request):
    name = request.POST["name"]
    if User.objects.filter(username=name).exists():
        return JsonResponse({}, status=409)
    tenant, _ = Tenant.objects.get_or_create(slug=name)
    return JsonResponse({"user": User.objects.create_user(name, password=request.POST["password"], tenant=tenant).pk})


def log_in(request):
    user = auth.authenticate(username=request.POST["name"], password=request.POST["password"])
    auth.login(request, user)
    return JsonResponse({"user": user.pk})


def checkout(request):
    user = request.user
    Cart.objects.get_or_create(user=user)
    products = list(Product.objects.filter(pk__in=request.POST.getlist("product")))
    order = Order.objects.create(tenant_id=user.tenant_id, user=user, total=sum(product.price for product in products))
    Line.objects.bulk_create(Line(order=order, product=product) for product in products)
    Tenant.objects.filter(pk=user.tenant_id).update(spent=F("spent") + order.total)
    return JsonResponse({"order": order.pk})


def list_orders(request):
    orders = Order.objects.filter(tenant_id=request.user.tenant_id).order_by("-pk")
    page = Paginator(orders.select_related("user").prefetch_related("lines__product"), 20).page(1)
    prices = [[order.user.username, sorted(line.product.price for line in order.lines.all())] for order in page]
    return JsonResponse({"orders": prices})


urlpatterns = [path("sign-up", sign_up), path("login", log_in), path("checkout", checkout), path("orders", list_orders)]
